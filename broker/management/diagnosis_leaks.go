package management

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/xmaps"
)

// This file gathers the doctor's facts about who holds the connections, channels and queues.

// localHolders returns the largest holders among this node's clients.
func localHolders(source clientSource, req *nodequery.Request) []*doctor.Holder {
	listing, _ := source.listing(clientsOf(req)) // the zero value is empty
	all := make(doctor.Holders)
	for use := range listing.Uses(time.Now()) {
		i := use.Connection
		h := doctor.Holder{
			VHost: i.VHost, User: i.User, Connections: 1, Channels: use.Channels, LargestHoard: use.IdleChannels,
			Largest: doctor.Client{Connection: i.Name, Name: displayedName(i), User: i.User, Node: source.node},
		}
		h.Host, _ = hostPort(i.Peer)
		if use.Idle && !strings.HasPrefix(i.ProtocolLabel, "mqtt") { // devices are often silent, and share an address behind a gateway
			h.IdleConnections = 1
		}
		if use.IdleChannels >= doctor.HoardSize {
			h.HoardedChannels = use.IdleChannels
		}
		all.Add(&h)
	}
	return all.Largest()
}

func mergeHolders(parts []nodeFacts) []*doctor.Holder {
	all := make(doctor.Holders)
	for _, part := range parts {
		for _, h := range part.Holders {
			all.Add(h)
		}
	}
	return all.Largest()
}

func budgetsOf(nodes []Node) (list []doctor.Budget) {
	for _, n := range nodes {
		if n.MemoryBudget == nil {
			continue
		}
		b := doctor.Budget{Node: n.Name, Limit: n.MemoryBudget.Limit}
		for _, u := range n.MemoryBudget.Uses {
			switch u.Name {
			case budget.Definitions.String():
				b.Definitions = u.Bytes
			case budget.Connections.String():
				b.Connections = u.Bytes
			}
		}
		list = append(list, b)
	}
	return list
}

// queueCensus counts the queues by the user who declared them. Like targetScanner, it remembers the result of a long scan.
type queueCensus struct {
	mu        sync.Mutex
	scannedAt time.Time
	declared  map[declarer]*declaredQueues // immutable
}

type declarer struct{ vhost, user string }

type declaredQueues struct {
	count     int
	temporary []queue.ID
}

func (c *queueCensus) current(defs api.Catalog) map[declarer]*declaredQueues {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !scanIsDue(defs, c.scannedAt) {
		return c.declared
	}
	c.scannedAt, c.declared = time.Now(), make(map[declarer]*declaredQueues)
	scanQueues(defs, func(t *topology.Topology, q *topology.Queue) {
		key := declarer{q.VHost, q.User}
		d := xmaps.GetOrNew(&c.declared, key)
		d.count++
		temporary := q.Exclusive || q.AutoDelete || strings.HasPrefix(q.Name, "amq.gen-")
		if temporary && !isMQTTSession(q.Name) && !t.Settings(q).Expires.Set {
			d.temporary = append(d.temporary, q.ID)
		}
	})
	return c.declared
}

// declarers returns the users with the most queues, as far as the request selects them. It counts unused queues only if the given
// number of nodes responds, because the queues of a silent node seem to have no consumers.
func (c *queueCensus) declarers(ctx context.Context, defs api.Catalog, peers nodequery.Client, req *nodequery.Request, nodes int) (list []doctor.Declarer) {
	consumers := sync.OnceValues(func() (nodequery.Column, bool) {
		responded, counting := 0, peers
		counting.Responded = func(_ context.Context, _ *nodequery.Request, responses []nodequery.Response) {
			responded = len(responses)
		}
		column, err := counting.Column(ctx, "consumers", req.VHosts, stats.Ranges{}, nodequery.Column{})
		return column, err == nil && responded == nodes
	})
	for key, queues := range c.current(defs) {
		if _, visible := slices.BinarySearch(req.VHosts, key.vhost); !visible || (req.Name != "" && req.Name != key.user) {
			continue
		}
		d := doctor.Declarer{VHost: key.vhost, User: key.user, Queues: queues.count}
		if len(queues.temporary) >= doctor.LeakedQueues {
			if column, known := consumers(); known {
				countUnused(ctx, &d, defs, peers, queues.temporary, column)
			}
		}
		list = append(list, d)
	}
	slices.SortFunc(list, func(a, b doctor.Declarer) int {
		return cmp.Or(cmp.Compare(b.Queues, a.Queues), cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.User, b.User))
	})
	return list
}

// countUnused counts the queues that still exist and have no consumer, and finds the connections that own the most of them.
func countUnused(ctx context.Context, d *doctor.Declarer, defs api.Catalog, peers nodequery.Client, ids []queue.ID, consumers nodequery.Column) {
	byOwner, examples := make(map[string]int), make(map[string]string)
	for batch := range slices.Chunk(ids, targetScanBatch) {
		defs.View(func(t *topology.Topology) {
			for _, id := range batch {
				if q := t.QueueByID(id); q != nil && consumers.Values[id] == 0 {
					byOwner[q.Owner], examples[q.Owner] = byOwner[q.Owner]+1, q.Name
				}
			}
		})
	}
	var owners []string
	for _, owner := range slices.SortedFunc(maps.Keys(byOwner), func(a, b string) int { return cmp.Compare(byOwner[b], byOwner[a]) }) {
		if owner == "" || byOwner[owner] >= doctor.HoardSize {
			d.Unused, d.Example = d.Unused+byOwner[owner], cmp.Or(d.Example, examples[owner])
			owners = append(owners, owner)
		}
	}
	request := nodequery.Request{Kind: nodequery.Owners, Owners: owners[:min(len(owners), doctor.MaxClients)]}
	for _, o := range nodequery.Collect[Owner](ctx, peers, request) {
		for _, c := range nodequery.Collect[Connection](ctx, peers, nodequery.Request{Kind: nodequery.Connections, Name: o.Name}) {
			if c.Name == o.Name {
				d.Owners = append(d.Owners, doctor.Client{Connection: c.Name, Name: c.UserProvidedName, User: c.User, Node: c.Node})
			}
		}
	}
}
