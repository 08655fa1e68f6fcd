package streams

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// List serves the list of streams, in which a super stream is one item.
type List struct {
	Defs  api.Catalog
	Peers nodequery.Client
	// IDs lists the streams of the given virtual hosts.
	IDs func(vhosts []string) []queue.ID
	// Streams describes the streams that still exist. It sets neither Lag nor the fields of super streams.
	Streams func(ctx context.Context, ids []queue.ID) map[queue.ID]Summary
}

// Routes returns the route table.
func (s *List) Routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/warren/streams /api/warren/streams/{vhost}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: s.list, Query: api.Listing, Response: []Summary{},
		},
		{
			Match: "GET /api/warren/super-streams/{vhost}/{name}", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Result, Handler: s.superStream, Response: superStreamJSON{},
		},
	}
}

// Summary describes a stream, or the sum of a super stream's partitions.
type Summary struct {
	id queue.ID

	Name        string   `json:"name"`
	VHost       string   `json:"vhost"`
	SuperStream bool     `json:"super_stream"`
	Partitions  int      `json:"partitions"`
	BindingKeys []string `json:"binding_keys,omitempty"` // of a partition
	State       string   `json:"state"`                  // a super stream has the worst state of its partitions
	Leader      string   `json:"leader,omitempty"`

	// A stream's retention is set by these two fields.
	Arguments       map[string]any `json:"arguments,omitempty"`
	EffectivePolicy map[string]any `json:"effective_policy_definition,omitempty"`
	Settings        map[string]any `json:"effective_settings,omitempty"`

	*Usage // omitted if a leader does not respond
	*Lag   // also omitted if a leader runs an older release
}

// The values of Summary.State, from the best to the worst.
var states = []string{"running", "paused", UnderReplicated, "down"}

// UnderReplicated is the state of a stream that is available, but has a replica on a node that is down.
const UnderReplicated = "under-replicated"

// Usage holds the statistics of a stream.
type Usage struct {
	Messages    uint64   `json:"messages"`
	Bytes       uint64   `json:"message_bytes"`
	Consumers   int      `json:"consumers"`
	PublishRate *float64 `json:"publish_rate,omitempty"` // per second; omitted if it is not known yet
}

// Lag describes the named consumers that are furthest behind. For a super stream, the values are the largest in any partition.
type Lag struct {
	MaxLag    uint64 `json:"max_lag"`
	MaxMissed uint64 `json:"max_missed"`
}

// superStreamSummary sums a super stream's partitions. A value is unknown if it is unknown for any partition.
func superStreamSummary(vhost, name string, partitions []Summary) Summary {
	sum := Summary{
		Name: name, VHost: vhost, SuperStream: true, Partitions: len(partitions), State: states[0],
		Usage: &Usage{PublishRate: new(0.0)}, Lag: new(Lag),
	}
	for _, p := range partitions {
		if slices.Index(states, p.State) > slices.Index(states, sum.State) {
			sum.State = p.State
		}
		sum.Usage, sum.Lag = sum.Usage.plus(p.Usage), sum.Lag.max(p.Lag)
	}
	return sum
}

func (u *Usage) plus(v *Usage) *Usage {
	if u == nil || v == nil {
		return nil
	}
	sum := &Usage{Messages: u.Messages + v.Messages, Bytes: u.Bytes + v.Bytes, Consumers: u.Consumers + v.Consumers}
	if u.PublishRate != nil && v.PublishRate != nil {
		sum.PublishRate = new(*u.PublishRate + *v.PublishRate)
	}
	return sum
}

func (l *Lag) max(m *Lag) *Lag {
	if l == nil || m == nil {
		return nil
	}
	return &Lag{max(l.MaxLag, m.MaxLag), max(l.MaxMissed, m.MaxMissed)}
}

// summaries maps streams to their descriptions.
type summaries map[queue.ID]Summary

// describe returns the streams. For each, it gets the given number of named consumers, or all if that is 0.
func (s *List) describe(ctx context.Context, ids []queue.ID, consumers int) (summaries, lagReports) {
	all := summaries(s.Streams(ctx, ids))
	reports := queryLags(ctx, s.Peers, slices.Collect(maps.Keys(all)), consumers)
	for id, x := range all {
		x.id = id
		if lags, known := reports.of(&x); known {
			x.Lag = new(Lag)
			for _, c := range lags {
				x.Lag = x.Lag.max(&Lag{c.Lag, c.Missed})
			}
		}
		all[id] = x
	}
	return all, reports
}

// of omits the partitions that were created or deleted during the request.
func (all summaries) of(partitions []partition) []Summary {
	list := make([]Summary, 0, len(partitions))
	for _, p := range partitions {
		if x, ok := all[p.id]; ok {
			x.BindingKeys = p.keys
			list = append(list, x)
		}
	}
	return list
}

// listed is a stream that belongs to no super stream, or a super stream.
type listed struct {
	Name
	id         queue.ID    // 0 for a super stream
	partitions []partition // nil for a stream
}

func (s *List) list(w http.ResponseWriter, r *http.Request, p api.Params) error {
	var list []listed
	superStreams, partitioned := make(map[Name]bool), make(map[queue.ID]bool)
	for batch := range slices.Chunk(s.IDs(s.Defs.Visible(r.Context(), p)), api.MaxPageSize) {
		s.Defs.View(func(t *topology.Topology) {
			for _, id := range batch {
				q := t.QueueByID(id)
				if q == nil {
					continue
				}
				list = append(list, listed{Name: Name{q.Name, q.VHost}, id: id})
				for _, name := range possibleSuperStreams(t, q.VHost, q.Name) {
					if superStreams[Name{name, q.VHost}] {
						continue
					}
					superStreams[Name{name, q.VHost}] = true
					partitions, _ := partitionsOf(t, q.VHost, name)
					if partitions != nil {
						list = append(list, listed{Name: Name{name, q.VHost}, partitions: partitions})
					}
					for _, partition := range partitions {
						partitioned[partition.id] = true
					}
				}
			}
		})
	}
	list = slices.DeleteFunc(list, func(x listed) bool { return partitioned[x.id] })
	slices.SortFunc(list, func(a, b listed) int {
		return cmp.Or(strings.Compare(a.VHost, b.VHost), strings.Compare(a.Name.Name, b.Name.Name), cmp.Compare(a.id, b.id))
	})
	return api.Rows[listed, Summary]{List: list, Names: func(x listed) []string { return []string{x.Name.Name} }, Describe: s.summarize}.Reply(w, r)
}

func (s *List) summarize(ctx context.Context, batch []listed) ([]*Summary, error) {
	var ids []queue.ID
	for _, x := range batch {
		if x.partitions == nil {
			ids = append(ids, x.id)
		}
		ids = append(ids, idsOf(x.partitions)...)
	}
	all, _ := s.describe(ctx, ids, 1)
	items := make([]*Summary, len(batch))
	for i, x := range batch {
		if x.partitions != nil {
			items[i] = new(superStreamSummary(x.VHost, x.Name.Name, all.of(x.partitions)))
		} else if summary, exists := all[x.id]; exists {
			items[i] = &summary
		}
	}
	return items, nil
}

func idsOf(partitions []partition) []queue.ID {
	return xslices.Map(partitions, func(p partition) queue.ID { return p.id })
}

// superStreamJSON is a super stream with its details.
type superStreamJSON struct {
	Summary
	PartitionDetails []Summary      `json:"partition_details"`
	NamedConsumers   *[]consumerLag `json:"named_consumers"` // null if the lag of any partition is unknown
}

// maxSummedConsumers limits superStreamJSON.NamedConsumers.
const maxSummedConsumers = 100

func (s *List) superStream(w http.ResponseWriter, r *http.Request, p api.Params) error {
	partitions, err := findSuperStream(s.Defs, p)
	if err != nil {
		return err
	}
	all, reports := s.describe(r.Context(), idsOf(partitions), 0)
	j := superStreamJSON{PartitionDetails: all.of(partitions)}
	j.Summary = superStreamSummary(p["vhost"], p["name"], j.PartitionDetails)
	if j.Lag != nil {
		j.NamedConsumers = new(furthestBehind(reports.sumByName(j.PartitionDetails), maxSummedConsumers))
	}
	return api.Reply(w, j)
}

// findSuperStream returns the partitions of the super stream in the path.
func findSuperStream(defs api.Catalog, p api.Params) (partitions []partition, err error) {
	found := false
	defs.View(func(t *topology.Topology) { partitions, found = partitionsOf(t, p["vhost"], p["name"]) })
	if !found {
		return nil, api.InPath(api.NotFound("There is no super stream with this name"))
	}
	return partitions, nil
}
