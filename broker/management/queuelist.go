package management

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// A page is selected from the queue names alone (queueindex.go, queuesort.go). Only the queues on the
// page are then described, with current statistics.

func (s *Server) listQueues(w http.ResponseWriter, r *http.Request, p params) {
	asked, ok := s.rangesOfList(w, r, p)
	if !ok {
		return
	}
	query := r.URL.Query()
	if query.Get("page") != "" {
		s.pageQueues(w, r, p, asked)
		return
	}
	ctx, sort, shown := r.Context(), query.Get("sort"), listOptionsOf(r, asked)
	if _, isStatistic := nodequery.LookupColumn(sort, &asked); !isStatistic || (shown.figures && sort != nodequery.HeadColumn) {
		replyList(w, r, s.describeQueues(ctx, s.queueNames(ctx, p), shown))
		return
	}
	names, err := s.sortedQueueNames(ctx, sort, s.visible(ctx, p), asked) // the list itself may not have the column
	if err != nil {
		failed(w, err)
		return
	}
	names = cut(names, pageJSON{Page: 1, PageSize: len(names)}, query.Get("sort_reverse") == "true")
	reply(w, http.StatusOK, projected(s.describeQueues(ctx, names, shown), query.Get("columns")))
}

func (s *Server) pageQueues(w http.ResponseWriter, r *http.Request, p params, asked stats.Ranges) {
	ctx, query := r.Context(), r.URL.Query()
	match, err := nameFilter(ctx, query.Get("name"), query.Get("use_regex") == "true")
	if err != nil {
		reply(w, http.StatusBadRequest, problem{"invalid_pagination_parameters", err.Error()})
		return
	}
	sort := query.Get("sort")
	if sort == "name" || sort == "vhost" {
		sort = ""
	}
	names, err := s.sortedQueueNames(ctx, sort, s.visible(ctx, p), asked)
	if err != nil {
		failed(w, err)
		return
	}
	total := len(names)
	if match != nil {
		names = slices.DeleteFunc(slices.Clone(names), func(q queueName) bool { return !match(q.name) })
		if err := ctx.Err(); err != nil { // an expression stops matching when the request ends
			failed(w, fmt.Errorf("filtering the queues did not finish in time; use a simpler expression: %w", err))
			return
		}
	}
	page, refusal := pageOf(query, len(names), total)
	if refusal != nil {
		reply(w, http.StatusBadRequest, refusal)
		return
	}
	names = cut(names, page, query.Get("sort_reverse") == "true")
	replyPage(w, r, page, s.describeQueues(ctx, names, listOptionsOf(r, asked)))
}

// queueNames are those that a list shows, by vhost and name. They are for reading only.
func (s *Server) queueNames(ctx context.Context, p params) []queueName {
	return within(s.allQueueNames(), s.visible(ctx, p))
}

// allQueueNames are those of all virtual hosts.
func (s *Server) allQueueNames() (all []queueName) {
	s.cfg.Definitions.View(func(t *topology.Topology) { all = s.index.names(t) })
	return all
}

// listOptions selects what a list reports about each queue.
type listOptions struct {
	figures bool // all of them; else none, or
	lengths bool // how many messages there are
	ranges  stats.Ranges
	// detailed has what RabbitMQ leaves out of lists, unless somebody asks for columns: since
	// when a queue is idle.
	detailed bool
	heads    func(queues int) bool
}

// readsHeads tells whether messages are read for the timestamps of the first ones: when they are asked for, and for a page of
// queues when all is, but not again and again for who watches it.
func readsHeads(r *http.Request, queues int) bool {
	columns := r.URL.Query().Get("columns")
	return (columns == "" && queues <= maxPageSize && !callerOf(r.Context()).watching) || slices.Contains(strings.Split(columns, ","), nodequery.HeadColumn)
}

func listOptionsOf(r *http.Request, asked stats.Ranges) listOptions {
	q := r.URL.Query()
	return listOptions{
		figures: q.Get("disable_stats") != "true", lengths: q.Get("enable_queue_totals") == "true", ranges: asked,
		detailed: q.Get("columns") != "" || strings.TrimSuffix(r.URL.Path, "/") == "/api/queues/detailed",
		heads:    func(queues int) bool { return readsHeads(r, queues) },
	}
}

// describeQueues makes what a list shows. One that was deleted meanwhile is left out.
func (s *Server) describeQueues(ctx context.Context, names []queueName, w listOptions) []queueJSON {
	list, queues := make([]queueJSON, 0, len(names)), make([]topology.Queue, 0, len(names))
	s.eachQueue(names, func(t *topology.Topology, _ int, q *topology.Queue) {
		list, queues = append(list, describeQueue(t, q, "")), append(queues, *q)
	})
	ids := make([]queue.ID, len(queues))
	for i := range queues {
		ids[i] = queues[i].ID
		s.place(&list[i], &queues[i])
	}
	if !w.figures && !w.lengths {
		return list
	}
	ask := nodequery.Request{Kind: nodequery.Queues, Ranges: w.ranges, Heads: w.figures && w.heads(len(ids))}
	if len(ids) > maxPageSize && !w.ranges.Any() && !ask.Heads {
		ask.Kind = nodequery.AllQueues
	}
	s.addStats(ctx, list, ids, ask)
	s.addOwners(ctx, list, queues)
	for i := range list {
		switch {
		case !w.figures:
			list[i].queueStats = nil
		case !w.detailed && list[i].queueStats != nil:
			list[i].IdleSince = ""
		}
	}
	return list
}

// addStats queries the leaders of all queues at once. A queue whose leader does not respond is down. A queue that its
// leader does not report is empty.
func (s *Server) addStats(ctx context.Context, list []queueJSON, ids []queue.ID, ask nodequery.Request) {
	if ask.Kind == nodequery.Queues {
		ask.Queues = ids
	}
	known := make(map[queue.ID]*observe.Queue, len(list))
	heads := make(map[queue.ID]int64)
	publishers := 0
	answered := make(map[string]bool)
	for _, a := range s.nodeClient().Query(ctx, ask) {
		answered[a.Node] = true
		maps.Copy(heads, a.Heads)
		publishers += a.Publishers
		for i := range a.Queues {
			known[a.Queues[i].Queue] = &a.Queues[i]
		}
	}
	now := time.Now()
	for i := range list {
		q := known[ids[i]]
		if q == nil && !answered[list[i].Node] {
			list[i].State = "down"
			continue
		}
		if q == nil {
			q = unused(&ask.Ranges)
		}
		list[i].setStats(q, &ask.Ranges, now)
		list[i].publishers = publishers
		if stamp, has := heads[ids[i]]; has {
			list[i].HeadTimestamp = &stamp
		}
	}
}

// unused is a queue whose figures have always been 0.
func unused(r *stats.Ranges) *observe.Queue {
	q := new(observe.Queue)
	if !r.Any() {
		return q
	}
	zeros := make([]uint64, max(r[stats.Lengths].Count, r[stats.Rates].Count)) // for all columns
	for _, c := range stats.QueueSchema {
		q.Sampled.Samples = append(q.Sampled.Samples, zeros[:r[c.Family].Count])
	}
	return q
}

func (j *queueJSON) setStats(q *observe.Queue, r *stats.Ranges, now time.Time) {
	q.Sampled.Now = q.Row()
	lengths := showLengths(stats.QueueSchema, &q.Sampled, r)
	j.lengthsJSON = &lengths
	f := &queueStats{
		DeadLetters: q.DeadLetters, LettersMove: detail(stats.QueueSchema, &q.Sampled, r, stats.DeadLetters), DeadBytes: q.DeadBytes,
		Scheduled: q.Scheduled, Bytes: q.Bytes, ReadyBytes: q.Bytes - q.OutBytes, UnackedBytes: q.OutBytes,
		Consumers: q.Consumers, Capacity: q.Served, Utilisation: q.Served, Memory: q.Memory(),
		Messages:    statsOf(stats.QueueSchema, &q.Sampled, r, stats.Rates),
		OldestReady: milliseconds(q.OldestReady), OldestUnacked: milliseconds(q.OldestUnacked), from: q,
		Duplicates: q.Duplicates, DeduplicationIDs: q.DeduplicationIDs, Ledger: showLedger(q.Ledger), RestoreIncomplete: q.RestoreIncomplete,
	}
	f.messageGroupsJSON = showMessageGroups(q.GroupStats)
	f.Messages["disk_writes"], f.Messages["disk_writes_details"] = f.Messages["publish"], f.Messages["publish_details"]
	if j.Leader == "" { // in the memory of one node
		f.Messages["disk_writes"], f.Messages["disk_writes_details"] = 0, detail(stats.QueueSchema, &unused(r).Sampled, r, stats.Publishes)
		resident := q.Resident()
		f.InMemory, f.InMemoryReady, f.InMemoryOut, f.InMemorySize = resident.Ready+resident.Unacked, resident.Ready, resident.Unacked, resident.Bytes
		f.Memory += resident.Bytes
	} else {
		f.Persistent, f.PersistentSize = lengths.Messages, q.Bytes
	}
	if observe.Idle(q.Changed, now) {
		f.IdleSince = timestamp(time.Unix(q.Changed, 0))
	}
	j.queueStats = f
}

// milliseconds is a time since 1970; 0 for none.
func milliseconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// timestamp is a time as RabbitMQ 4 writes it.
func timestamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000-07:00") }

// userQueues are those that a user has declared, in the vhosts that the caller may enter.
func (s *Server) userQueues(w http.ResponseWriter, r *http.Request, p params) {
	asked, ok := ranges(w, r)
	if !ok {
		return
	}
	var declared []queueName
	s.eachQueue(s.queueNames(r.Context(), nil), func(_ *topology.Topology, _ int, q *topology.Queue) {
		if q.User == p["user"] {
			declared = append(declared, nameOfQueue(q))
		}
	})
	replyList(w, r, s.describeQueues(r.Context(), declared, listOptionsOf(r, asked)))
}
