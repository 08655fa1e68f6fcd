package nodequery

import (
	"github.com/warrenmq/warren/broker/management/internal/gobcodec"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Gob matches fields by name and skips unknown fields. It is therefore safe to add fields to Response and to the types in this file. Fields
// that have shipped in a release must keep their names and types. No field may have an interface type; see gobcodec.

// wireRequest is the encoded form of a Request.
type wireRequest struct {
	About        Kind
	Name         string
	Ranges       stats.Ranges
	Queues       []queue.ID
	Heads, Alone bool
	Order        wireSelection
	Owners       []string
	After        uint64
	Lines        int
	Tell, Value  string
	Leaders      map[uint64]string
	Since        map[string]cursor
	Exchanges    []stats.ExchangeName
	Sum          bool
}

type wireSelection struct {
	Falling bool // always set: older nodes need it to list the longest queues first
	Most    int
	VHosts  []string
}

// cursor tells a node which queues' first messages it still has to read, after running out of time in the previous round.
type cursor struct {
	Rest   bool                  // read only the queues in Again
	Again  map[uint64][]queue.ID // the queues that are still to be read, by group
	Groups map[uint64]uint64     // groupStatus.Position by group
}

// columnStatus reports a node's progress on a column query, for each queue group that the node leads.
type columnStatus struct{ Groups map[uint64]groupStatus }

type groupStatus struct {
	Whole    bool       // tells an older node to replace its cached values with these, instead of merging them in
	Again    []queue.ID // queues whose head message has not been read
	Position uint64     // set only by older nodes, which expect to get it back in the next request's cursor
}

// columnValues holds one statistic for a group's queues. It uses parallel slices, which gob encodes much faster than a slice of structs.
type columnValues struct {
	Queues []uint64
	Values []float64
}

func encodeRequest(r *Request) []byte {
	return requestCodec.Append(nil, &wireRequest{
		About: r.Kind, Name: r.Name, Ranges: r.Ranges, Queues: r.Queues, Heads: r.Heads, Alone: r.Publishers,
		Order: wireSelection{Falling: true, Most: r.Limit, VHosts: r.VHosts}, Owners: r.Owners, After: r.After, Lines: r.Lines,
		Tell: r.Command, Value: r.Value, Leaders: r.Leaders, Since: r.resume, Exchanges: r.Exchanges, Sum: r.Sum,
	})
}

func decodeRequest(raw []byte) (*Request, error) {
	var w wireRequest
	err := requestCodec.Decode(raw, &w)
	return &Request{
		Kind: w.About, Name: w.Name, Ranges: w.Ranges, Queues: w.Queues, Heads: w.Heads, Publishers: w.Alone,
		Limit: w.Order.Most, VHosts: w.Order.VHosts, Owners: w.Owners, After: w.After, Lines: w.Lines,
		Command: w.Tell, Value: w.Value, Leaders: w.Leaders, resume: w.Since, Exchanges: w.Exchanges, Sum: w.Sum,
	}, err
}

var (
	requestCodec  gobcodec.Codec[wireRequest]
	responseCodec gobcodec.Codec[Response]
)
