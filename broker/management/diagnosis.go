package management

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// nodeReports holds the nodes' responses to the queries of one report.
type nodeReports struct {
	stuck []stuckJSON
	facts []nodeFacts
	views []LocalView
	nodes []Node
}

// queryNodes sends the queries concurrently, so that an unresponsive node costs only one timeout.
func queryNodes(ctx context.Context, peers nodequery.Client, stuck nodequery.Request) (r nodeReports) {
	facts := stuck
	facts.Kind = nodequery.Diagnosis
	var queries sync.WaitGroup
	queries.Go(func() { r.stuck = nodequery.Collect[stuckJSON](ctx, peers, stuck) })
	queries.Go(func() { r.facts = nodequery.Collect[nodeFacts](ctx, peers, facts) })
	queries.Go(func() {
		r.views = nodequery.Collect[LocalView](ctx, peers, nodequery.Request{Kind: nodequery.ClusterView})
	})
	queries.Go(func() { r.nodes = nodequery.Collect[Node](ctx, peers, nodequery.Request{Kind: nodequery.Node}) })
	queries.Wait()
	completeReports(r.views, r.nodes)
	return r
}

// gatherFacts combines the nodes' reports into the input of the doctor's rules. sum holds the merged lists of the stuck report.
func (s *stuckAPI) gatherFacts(ctx context.Context, req *nodequery.Request, r *nodeReports, cluster *health.Cluster, sum *stuckJSON) *doctor.Facts {
	f := &doctor.Facts{
		Cluster: doctor.Cluster{Health: *cluster, TieredStreams: tieredStreams(s.defs, cluster, req.VHosts)},
		Targets: s.targets.missing(s.defs, req.VHosts), VHosts: req.VHosts,
		Queues: s.troubledQueues(ctx, r.facts), Unroutable: mergeUnroutable(r.facts),
		Holders: mergeHolders(r.facts), Declarers: s.census.declarers(ctx, s.defs, s.peers, req, len(cluster.Nodes)),
	}
	if req.Name == "" && req.Value == "" { // a narrower report would blame the few clients that it covers
		f.Budgets = budgetsOf(r.nodes)
	}
	for _, n := range cluster.Nodes {
		if !slices.ContainsFunc(r.facts, func(x nodeFacts) bool { return x.Node == n.Name }) {
			f.Cluster.Unchecked = append(f.Cluster.Unchecked, n.Name)
		}
	}
	f.Cluster.AffectedQueues = affectedQueues(s.defs, cluster, req.VHosts)
	for _, q := range sum.Leaderless {
		if !slices.ContainsFunc(cluster.Groups, func(g health.Group) bool { return g.ID == q.group && g.NeedsDirectory() }) {
			f.Cluster.LeaderlessQueues = append(f.Cluster.LeaderlessQueues, q.Name)
		}
	}
	for _, part := range r.stuck {
		for _, c := range part.Blocked {
			if c.State != "flow" { // flow control is normal under load
				f.Blocked = append(f.Blocked, doctor.Client{
					Connection: c.Name, Name: c.UserProvidedName, User: c.User, Node: c.Node, Reason: cmp.Or(c.BlockedReason, c.State),
				})
			}
		}
	}
	for i := range sum.WaitingForMemory {
		f.Starved = append(f.Starved, sum.WaitingForMemory[i].client())
	}
	return f
}

// troubledQueues returns the queues that the nodes reported, longest first, with their publishers and consumers.
func (s *stuckAPI) troubledQueues(ctx context.Context, parts []nodeFacts) (list []doctor.Queue) {
	var all []queueFacts
	for _, part := range parts {
		all = append(all, part.Queues...)
	}
	if len(all) == 0 {
		return nil
	}
	slices.SortFunc(all, func(a, b queueFacts) int { return cmp.Or(cmp.Compare(b.Length, a.Length), cmp.Compare(a.ID, b.ID)) })
	all = slices.CompactFunc(all, func(a, b queueFacts) bool { return a.ID == b.ID }) // an old and a new leader may both report a queue
	ids := xslices.Map(all, func(q queueFacts) queue.ID { return q.ID })
	publishers, consumers := make(map[queue.ID][]doctor.Client), make(map[QueueName][]doctor.Client)
	var queries sync.WaitGroup
	queries.Go(func() {
		for _, p := range publishersTo(ctx, s.peers, ids, doctor.MaxClients) {
			publishers[p.Queue] = append(publishers[p.Queue], p.client())
		}
	})
	for _, c := range nodequery.Collect[Consumer](ctx, s.peers, nodequery.Request{Kind: nodequery.QueueConsumers, Queues: ids, Limit: doctor.MaxClients}) {
		consumers[c.Queue] = append(consumers[c.Queue], c.client())
	}
	queries.Wait()
	for _, q := range all {
		q.Facts.PublishedBy, q.Facts.ConsumedBy = publishers[q.ID], consumers[QueueName{q.Facts.Name, q.Facts.VHost}]
		list = append(list, q.Facts)
	}
	return list
}

// localConsumers returns this node's consumers of the request's queues. With a Limit, it returns only the busiest ones of each queue.
func (s *stuckAPI) localConsumers(ctx context.Context, req *nodequery.Request) (all []Consumer) {
	source := s.clients(ctx)
	for _, id := range slices.Compact(slices.Sorted(slices.Values(req.Queues))) {
		var q *topology.Queue
		if s.defs.View(func(t *topology.Topology) { q = t.QueueByID(id) }); q == nil {
			continue
		}
		var list []Consumer
		for item := range source.consumers(&clientlist.Scope{VHost: q.VHost, QueueID: id}) {
			if item.Key.Queue == q.Name {
				list = appendBusiest(list, item.Describe(), req.Limit, (*Consumer).client)
			}
		}
		all = append(all, list...)
	}
	return all
}

// appendBusiest appends one to list. If limit is positive, it keeps the list short by removing entries that are not among the limit busiest.
func appendBusiest[T any](list []T, one T, limit int, client func(*T) doctor.Client) []T {
	if list = append(list, one); len(list) != 2*limit {
		return list
	}
	slices.SortFunc(list, func(a, b T) int { return doctor.BusiestFirst(client(&a), client(&b)) })
	return list[:limit]
}

// localPublishers responds to nodequery.QueuePublishers. It takes a few queues at a time, because many publishers may share many queues.
func localPublishers(ctx context.Context, lister PublisherLister, count func(queue.ID) int, req *nodequery.Request, second int64) []Publisher {
	const batchPublishers = 5000
	ids, byQueue := slices.Compact(slices.Sorted(slices.Values(req.Queues))), make(map[queue.ID][]Publisher)
	var pacer wait.Pacer
	for len(ids) > 0 && ctx.Err() == nil {
		n := 0
		for publishers := 0; n < len(ids) && publishers < batchPublishers; n++ {
			publishers += count(ids[n])
		}
		for _, p := range lister.PublishersTo(ids[:n], second) {
			if pacer.Step(); req.Name == "" || req.Name == p.User {
				byQueue[p.Queue] = appendBusiest(byQueue[p.Queue], p, req.Limit, (*Publisher).client)
			}
		}
		ids = ids[n:]
	}
	return slices.Concat(slices.Collect(maps.Values(byQueue))...)
}

func (p *Publisher) client() doctor.Client {
	return doctor.Client{Connection: p.ConnectionName, Name: p.UserProvidedName, User: p.User, Node: p.Node, Rate: p.ChannelRate}
}

func (c *Consumer) client() doctor.Client {
	d := &c.ChannelDetails
	return doctor.Client{Connection: d.ConnectionName, Name: c.UserProvidedName, User: d.User, Node: d.Node, Rate: c.ChannelRate, Prefetch: c.Prefetch}
}

// mergeUnroutable sums the nodes' counts by virtual host.
func mergeUnroutable(parts []nodeFacts) (list []doctor.Unroutable) {
	for _, part := range parts {
		for _, u := range part.Unroutable {
			i, found := slices.BinarySearchFunc(list, u.VHost, func(x doctor.Unroutable, vhost string) int { return cmp.Compare(x.VHost, vhost) })
			if !found {
				list = slices.Insert(list, i, u)
				continue
			}
			list[i].Dropped, list[i].Returned = list[i].Dropped+u.Dropped, list[i].Returned+u.Returned
			list[i].Publishers = append(list[i].Publishers, u.Publishers...)
		}
	}
	return list
}
