package management

import (
	"context"
	"iter"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/internal/streams"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/wait"
)

// streamProtocol is the Protocol of a stream connection.
const streamProtocol = "stream"

// Streams gives the API access to streams. If Tracking is nil, the routes of streams are not served. Otherwise the fields are required.
type Streams struct {
	Tracking core.StreamTracking
	Groups   core.StreamGroups
	// Connections returns this node's stream connections with the given name. An empty name selects all.
	Connections func(name string) []core.StreamConnectionInfo
	// Lags lists the named consumers of the streams that this node leads.
	Lags          func() []leader.ConsumerLag
	MaxPartitions int // of a new super stream

	Readers core.StreamReaders // optional; without it, the API cannot find the offset for a time
	// GiveUp lists a stream's files of which no node has an intact copy. If confirm is set, it removes their unreadable messages.
	// It is optional.
	GiveUp func(ctx context.Context, group uint64, stream queue.ID, confirm bool) ([]UnavailableFile, error)
	// ClaimObjects makes the cluster the owner of the objects below its ID. It is nil if the node has no object store.
	ClaimObjects func(context.Context) error
}

// UnavailableFile describes a stream's segment file of which no responding node has an intact copy.
type UnavailableFile = health.UnavailableFile

func (s *Streams) routes(clients *clientAPI, operations *auditlog.Operations) []api.Route {
	if s.Tracking == nil {
		return nil
	}
	defs, audit, peers, connections := clients.defs, clients.audit, clients.peers, streamConnectionAPI{clients}
	return slices.Concat(
		connections.routes(),
		(&streams.Clients{
			Defs: defs, Peers: peers, Memory: clients.memory, Tracking: s.Tracking, Visible: visibleClients, CheckConnection: connections.check,
		}).Routes(),
		(&streams.SuperStreams{Defs: defs, Operations: operations, MaxPartitions: s.MaxPartitions}).Routes(),
		(&streams.Groups{Defs: defs, Audit: audit, Peers: peers, Groups: s.Groups}).Routes(),
		(&streams.Offsets{Defs: defs, Audit: audit, Peers: peers, Tracking: s.Tracking}).Routes(),
		(&streams.Unavailable{Defs: defs, Audit: audit, GiveUp: s.GiveUp}).Routes(),
		(&streams.Claim{Audit: audit, Take: s.ClaimObjects}).Routes(),
	)
}

// localClients returns the responder to nodequery.StreamClients.
func (s *Streams) localClients(node string, local Local) streams.LocalClients {
	connections := func(scope *clientlist.Scope) iter.Seq[core.StreamConnectionInfo] {
		if listing, ok := (clientSource{local: local}).listing(scope); ok {
			return paced(listing.Streams())
		}
		if s.Tracking == nil {
			return slices.Values([]core.StreamConnectionInfo{})
		}
		return slices.Values(s.Connections(onlyConnection(scope)))
	}
	identify := func(i *core.Info) streams.Connection {
		c := streams.Connection{Name: i.Name, UserProvidedName: i.ClientName(), User: i.User, Node: node}
		c.PeerHost, c.PeerPort = hostPort(i.Peer)
		return c
	}
	return streams.LocalClients{Connections: connections, Identify: identify}
}

// paced lets other goroutines run during a long iteration.
func paced[T any](all iter.Seq[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		var pacer wait.Pacer
		for one := range all {
			if pacer.Step(); !yield(one) {
				return
			}
		}
	}
}

// localLags responds to nodequery.StreamLags.
func (s *Streams) localLags(req *nodequery.Request) []streams.NamedConsumer {
	if s.Tracking == nil || len(req.Queues) != 1 {
		return nil
	}
	return streams.NamedConsumers(s.Lags(), req.Queues[0])
}

// localLagReport responds to nodequery.StreamLagReports.
func (s *Streams) localLagReport(node string, req *nodequery.Request) []streams.LagReport {
	if s.Tracking == nil {
		return nil
	}
	return []streams.LagReport{streams.ReportLags(node, s.Lags(), req)}
}

// streamConnectionAPI serves the connections of the stream protocol.
type streamConnectionAPI struct{ clients *clientAPI }

func (s streamConnectionAPI) routes() []api.Route {
	const one = "/api/stream/connections/{vhost}/{name}"
	return []api.Route{
		{
			Match: "GET /api/stream/connections /api/stream/connections/{vhost}", Tag: api.Management, VHost: api.VHostOrMonitor, MustExist: true,
			Cost: api.Total, Handler: s.list, Query: api.Listing + api.Sampling, Response: []Connection{},
		},
		{Match: "GET " + one, Tag: api.Management, VHost: api.AnyVHost, Handler: s.get, Query: api.Sampling, Response: Connection{}},
		{Match: "DELETE " + one, Tag: api.Management, VHost: api.AnyVHost, DryRun: api.AccessOnly, Handler: s.delete, Query: "X-Reason"},
	}
}

func (s streamConnectionAPI) list(w http.ResponseWriter, r *http.Request, p api.Params) error {
	scope := visibleClients(r.Context(), p)
	scope.Protocol = streamProtocol
	return replyClients(s.clients, w, r, connectionKind, scope)
}

func (s streamConnectionAPI) find(r *http.Request, p api.Params) (Connection, error) {
	c, err := s.clients.findConnection(r, p)
	if err == nil && (c.Protocol != streamProtocol || c.VHost != p["vhost"]) {
		return c, api.ErrMissing
	}
	return c, err
}

func (s streamConnectionAPI) check(r *http.Request, p api.Params) error {
	r = r.Clone(r.Context())
	r.URL.RawQuery = "" // the check needs no samples
	_, err := s.find(r, p)
	return err
}

func (s streamConnectionAPI) get(w http.ResponseWriter, r *http.Request, p api.Params) error {
	c, err := s.find(r, p)
	if err != nil {
		return err
	}
	return api.Reply(w, c)
}

func (s streamConnectionAPI) delete(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := s.check(r, p); err != nil {
		return err
	}
	return s.clients.deleteConnection(w, r, p)
}

// streamJSON holds the extra fields of a stream.
type streamJSON struct {
	FirstOffset     int64          `json:"first_offset"`
	CommittedOffset int64          `json:"committed_offset"` // the newest message, or -1 if the stream is empty
	Segments        int            `json:"segments"`         // segment files; the newest messages are still in the shared log
	Readers         map[string]int `json:"readers"`          // consumers, by the node that they are connected to
}

// describeStream returns nil if d is nil.
func describeStream(d *leader.StreamDetails, consumers []Consumer) *streamJSON {
	if d == nil {
		return nil
	}
	last := leader.StreamBounds{First: d.First, Next: d.Next, Unused: d.Unused}.Last()
	j := &streamJSON{FirstOffset: int64(d.First) - 1, CommittedOffset: int64(last) - 1, Segments: d.Segments, Readers: make(map[string]int)}
	for _, c := range consumers {
		j.Readers[c.ChannelDetails.Node]++
	}
	return j
}
