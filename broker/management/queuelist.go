package management

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// Listings operate on a list of queue names (queuesort.go). Details and current statistics are fetched only for the queues in the response,
// one batch at a time.

func (s *queueAPI) listQueues(w http.ResponseWriter, r *http.Request, p api.Params, sampling stats.Ranges) error {
	query := r.URL.Query()
	if query.Get("page") != "" {
		return s.pageQueues(w, r, p, sampling)
	}
	ctx, sort, shown := r.Context(), query.Get("sort"), listOptionsOf(r, sampling)
	if _, isStatistic := nodequery.LookupColumn(sort, &sampling); !isStatistic || (shown.statistics && sort != nodequery.HeadColumn) {
		return s.rows(r, requestedKinds(r, s.queueNames(ctx, p)), shown).Reply(w, r)
	}
	names, err := s.sortedQueueNames(ctx, sort, s.defs.Visible(ctx, p), sampling) // sort the names first, because the response items may not include the sort column
	if err != nil {
		return err
	}
	names = requestedKinds(r, names)
	names = api.PageItems(names, api.PageJSON{Page: 1, PageSize: len(names)}, query.Get("sort_reverse") == "true")
	return s.rows(r, names, shown).ReplyAll(w, r)
}

func (s *queueAPI) rows(r *http.Request, names []queueName, shown listOptions) api.Rows[queueName, queueJSON] {
	shown.heads = shown.statistics && readsHeads(r, len(names))
	return api.Rows[queueName, queueJSON]{
		List: names, Names: func(q queueName) []string { return []string{q.name} },
		Describe: func(ctx context.Context, batch []queueName) ([]*queueJSON, error) {
			return s.describeQueues(ctx, batch, shown), nil
		},
	}
}

func (s *queueAPI) pageQueues(w http.ResponseWriter, r *http.Request, p api.Params, sampling stats.Ranges) error {
	ctx, query := r.Context(), r.URL.Query()
	match, err := api.NameFilterOf(r)
	if err != nil {
		return err
	}
	sort := query.Get("sort")
	if sort == "name" || sort == "vhost" {
		sort = ""
	}
	names, err := s.sortedQueueNames(ctx, sort, s.defs.Visible(ctx, p), sampling)
	if err != nil {
		return err
	}
	names = requestedKinds(r, names)
	total := len(names)
	if match != nil {
		names = slices.DeleteFunc(slices.Clone(names), func(q queueName) bool { return !match(q.name) })
		if err := ctx.Err(); err != nil { // the result may be incomplete: a regexp filter matches nothing once ctx is done
			return fmt.Errorf("filtering the queues did not finish in time; use a simpler expression: %w", err)
		}
	}
	page, err := api.PageOf(query, len(names), total)
	if err != nil {
		return err
	}
	names = api.PageItems(names, page, query.Get("sort_reverse") == "true")
	return s.rows(r, names, listOptionsOf(r, sampling)).ReplyPage(w, r, page)
}

// requestedKinds removes the streams if the request excludes them. It does not modify names.
func requestedKinds(r *http.Request, names []queueName) []queueName {
	isStream := func(q queueName) bool { return q.stream }
	if r.URL.Query().Get("exclude_streams") != "true" || !slices.ContainsFunc(names, isStream) {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), isStream)
}

// queueNames returns the visible queues, sorted by virtual host and name. The caller must not modify the result.
func (s *queueAPI) queueNames(ctx context.Context, p api.Params) []queueName {
	return within(s.allQueueNames(), s.defs.Visible(ctx, p))
}

func (s *queueAPI) allQueueNames() (all []queueName) {
	s.defs.View(func(t *topology.Topology) { all = s.index.names(t) })
	return all
}

// listOptions selects what a list reports about each queue.
type listOptions struct {
	statistics bool // include all statistics
	lengths    bool // include message counts even without the other statistics
	settings   bool // include the effective settings
	ranges     stats.Ranges
	// detailed adds the idle_since field, which RabbitMQ omits from lists unless columns are requested.
	detailed bool
	heads    bool // see readsHeads
}

// readsHeads reports whether to include the timestamp of each queue's first message, which can cost a disk read per queue. If the request
// has a "columns" parameter, it must name that column. Without the parameter, the list must fit on one page, and the caller must not be an
// event stream.
func readsHeads(r *http.Request, queues int) bool {
	columns := r.URL.Query().Get("columns")
	if columns == "" {
		return queues <= api.MaxPageSize && !api.CallerOf(r.Context()).Watching
	}
	return slices.Contains(strings.Split(columns, ","), nodequery.HeadColumn)
}

func listOptionsOf(r *http.Request, sampling stats.Ranges) listOptions {
	q := r.URL.Query()
	return listOptions{
		statistics: q.Get("disable_stats") != "true", lengths: q.Get("enable_queue_totals") == "true", ranges: sampling,
		detailed: q.Get("columns") != "" || strings.TrimSuffix(r.URL.Path, "/") == "/api/queues/detailed",
		settings: wantsSettings(r),
	}
}

// describeQueues returns the API representation of each named queue, or nil if the queue no longer exists.
func (s *queueAPI) describeQueues(ctx context.Context, names []queueName, w listOptions) []*queueJSON {
	list, queues := make([]queueJSON, 0, len(names)), make([]topology.Queue, 0, len(names))
	items := make([]*queueJSON, len(names))
	s.eachQueue(names, func(t *topology.Topology, i int, q *topology.Queue) {
		j := describeQueue(t, q, "")
		if w.settings {
			j.Settings = effectiveSettings(t, q)
		}
		list, queues = append(list, j), append(queues, *q)
		items[i] = &list[len(list)-1]
	})
	ids := make([]queue.ID, len(queues))
	for i := range queues {
		ids[i] = queues[i].ID
		s.place(&list[i], &queues[i])
	}
	if !w.statistics && !w.lengths {
		return items
	}
	s.addStats(ctx, list, ids, nodequery.Request{Kind: nodequery.Queues, Ranges: w.ranges, Heads: w.heads})
	s.addOwners(ctx, list, queues)
	for i := range list {
		switch {
		case !w.statistics:
			list[i].queueStats = nil
		case !w.detailed && list[i].queueStats != nil:
			list[i].IdleSince = ""
		}
	}
	return items
}

// addStats queries the leaders of all queues at once. A queue is shown as down if its leader does not respond. If the leader responds but
// omits the queue, the queue is shown as empty, without samples. A queue that may be between two groups has no statistics instead.
func (s *queueAPI) addStats(ctx context.Context, list []queueJSON, ids []queue.ID, request nodequery.Request) {
	request.Queues = ids
	known := make(map[queue.ID]*observe.Queue, len(list))
	heads := make(map[queue.ID]int64)
	publishers := 0
	responded := make(map[string]bool)
	for _, a := range s.peers.Query(ctx, request) {
		responded[a.Node] = true
		maps.Copy(heads, a.Heads)
		publishers += a.Publishers
		for i := range a.Queues {
			known[a.Queues[i].Queue] = &a.Queues[i]
		}
	}
	now := time.Now()
	for i := range list {
		q := known[ids[i]]
		if q == nil && !responded[list[i].Node] {
			list[i].State = "down"
			continue
		}
		if q == nil && list[i].Move != nil {
			continue
		}
		if q == nil {
			q = new(observe.Queue)
			q.Sampled.Incomplete = true
		}
		list[i].setStats(q, &request.Ranges, now)
		list[i].publishers = publishers
		if stamp, has := heads[ids[i]]; has {
			list[i].HeadTimestamp = &stamp
		}
	}
}

// zeroed returns queue statistics whose values are all 0, with samples for the times at which f has them.
func zeroed(f *stats.Figures, r *stats.Ranges) *stats.Figures {
	z := &stats.Figures{Gaps: f.Gaps}
	if f.Samples == nil {
		return z
	}
	zeros := make([]uint64, max(r[stats.Lengths].Count, r[stats.Rates].Count)) // shared by all columns
	for _, c := range stats.QueueSchema {
		z.Samples = append(z.Samples, zeros[:r[c.Family].Count])
	}
	return z
}

func (j *queueJSON) setStats(q *observe.Queue, r *stats.Ranges, now time.Time) {
	q.Sampled.Now = q.Row()
	lengths := showLengths(stats.QueueSchema, &q.Sampled, r)
	// A queue's current lengths are known even before it has a rate.
	requested := r[stats.QueueSchema[0].Family]
	lengths.MessagesDetails.defaultTo(lengths.Messages, requested)
	lengths.ReadyDetails.defaultTo(lengths.Ready, requested)
	lengths.UnackedDetails.defaultTo(lengths.Unacked, requested)
	j.lengthsJSON = &lengths
	f := &queueStats{
		DeadLetters: q.DeadLetters, DeadLettersDetails: detail(stats.QueueSchema, &q.Sampled, r, stats.DeadLetters), DeadBytes: q.DeadBytes,
		Scheduled: q.Scheduled, Bytes: q.Bytes, ReadyBytes: q.Bytes - q.OutBytes, UnackedBytes: q.OutBytes,
		Consumers: q.Consumers, Capacity: q.Served, Utilisation: q.Served, Memory: q.Memory(),
		Messages:    statsOf(stats.QueueSchema, &q.Sampled, r, stats.Rates),
		OldestReady: api.Milliseconds(q.OldestReady), OldestUnacked: api.Milliseconds(q.OldestUnacked), Oldest: api.Milliseconds(q.Oldest()), from: q,
		Duplicates: q.Duplicates, DeduplicationIDs: q.DeduplicationIDs, Ledger: showLedger(q.Ledger), RestoreIncomplete: q.RestoreIncomplete,
	}
	f.messageGroupsJSON = showMessageGroups(q.GroupStats)
	f.unackedLimitJSON, f.fairJSON = showJobs(q.Jobs)
	if q.RemoteKnown || (j.Type == "stream" && q.Bytes == 0) { // a leader leaves an unused stream out of its report
		f.tiersJSON = &tiersJSON{Local: q.Bytes - q.RemoteBytes, Remote: q.RemoteBytes}
	}
	f.Messages["disk_writes"], f.Messages["disk_writes_details"] = f.Messages["publish"], f.Messages["publish_details"]
	if j.Leader == "" { // a transient queue has no Raft leader and is held in memory, so it reports no disk writes
		f.Messages["disk_writes"], f.Messages["disk_writes_details"] = 0, detail(stats.QueueSchema, zeroed(&q.Sampled, r), r, stats.Publishes)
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

// timestamp formats a time as RabbitMQ 4 does.
func timestamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000-07:00") }

// userQueues lists the queues declared by a user. It includes only virtual hosts accessible to the caller.
func (s *queueAPI) userQueues(w http.ResponseWriter, r *http.Request, p api.Params, sampling stats.Ranges) error {
	var declared []queueName
	s.eachQueue(s.queueNames(r.Context(), nil), func(_ *topology.Topology, _ int, q *topology.Queue) {
		if q.User == p["user"] {
			declared = append(declared, nameOfQueue(q))
		}
	})
	return s.rows(r, declared, listOptionsOf(r, sampling)).Reply(w, r)
}

// addOwners fills in the owning connection of each exclusive queue.
func (s *queueAPI) addOwners(ctx context.Context, list []queueJSON, queues []topology.Queue) {
	var ids []string
	for i := range queues {
		if queues[i].Owner != "" {
			ids = append(ids, queues[i].Owner)
		}
	}
	owners := s.owners(ctx, ids)
	for i := range queues {
		list[i].Owner = owners[queues[i].Owner]
	}
}

// owners looks up connections by ID on all nodes.
func (s *queueAPI) owners(ctx context.Context, ids []string) map[string]*ConnectionDetails {
	if len(ids) == 0 {
		return nil
	}
	owners := make(map[string]*ConnectionDetails, len(ids))
	for _, o := range nodequery.Collect[Owner](ctx, s.peers, nodequery.Request{Kind: nodequery.Owners, Owners: ids}) {
		owners[o.ID] = &o.ConnectionDetails
	}
	return owners
}
