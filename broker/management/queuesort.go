package management

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

const (
	snapshotTTL  = 5 * time.Second // how long a sort order is reused
	maxSnapshots = 16              // maximum number of cached sort orders; a new one evicts the oldest
	// uncachedQueues is the number of queues in the cluster up to which sort orders are not cached. A short list is cheap to sort, and a
	// stale order would be noticeable.
	uncachedQueues = 1000
)

// queueSnapshot is a cached sort order: the queues of a set of vhosts, ascending by one column. It is immutable once cached.
type queueSnapshot struct {
	key     string
	expires time.Time
	column  nodequery.Column // the sort keys; set only if the column is a statistic
	index   []queueName      // the queue index from which this snapshot was built
	sorted  []queueName
}

// snapshotCache holds recent sort orders of the queue list. It holds no lock while nodes are queried, so concurrent cache misses may
// compute the same order more than once.
type snapshotCache struct {
	mu   sync.Mutex
	list []*queueSnapshot // oldest first
}

func (c *snapshotCache) get(key string) (queueSnapshot, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.list {
		if s.key == key && time.Now().Before(s.expires) {
			return *s, true
		}
	}
	return queueSnapshot{key: key}, false
}

func (c *snapshotCache) put(s *queueSnapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := s.key
	c.list = slices.DeleteFunc(c.list, func(old *queueSnapshot) bool { return old.key == key })
	if len(c.list) == maxSnapshots {
		c.list = slices.Delete(c.list, 0, 1)
	}
	c.list = append(c.list, s)
	time.AfterFunc(time.Until(s.expires), c.removeExpired)
}

func (c *snapshotCache) removeExpired() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = slices.DeleteFunc(c.list, func(s *queueSnapshot) bool { return !time.Now().Before(s.expires) })
}

// sortedQueueNames returns the current queues in vhosts, sorted by column in ascending order. Ties are ordered by vhost and name. The order
// may be stale by up to snapshotTTL. The caller must not modify the result.
func (s *queueAPI) sortedQueueNames(ctx context.Context, column string, vhosts []string, ranges stats.Ranges) ([]queueName, error) {
	index := s.allQueueNames()
	if column == "" || len(index) == 0 {
		return within(index, vhosts), nil
	}
	c, isStatistic := nodequery.LookupColumn(column, &ranges)
	snap, cached := s.snapshots.get(fmt.Sprintf("%q %d %d %q", column, c.Samples.Count, c.Samples.Step, vhosts))
	cached = cached && len(index) > uncachedQueues && !snap.column.Partial()
	if cached && len(snap.index) == len(index) && &snap.index[0] == &index[0] { // the queue index is still the same slice, so no queue was declared or deleted since the sort
		return snap.sorted, nil
	}
	var err error
	if isStatistic && !cached { // on a cache miss, fetch the values; on a hit, only the set of queues has changed, so reuse the cached values
		if !snap.column.Partial() {
			snap.column = nodequery.Column{}
		}
		snap.column, err = s.peers.Column(ctx, column, vhosts, ranges, snap.column)
	}
	if !cached {
		snap.expires = time.Now().Add(snapshotTTL)
	}
	snap.index = index
	switch {
	case err != nil:
	case isStatistic:
		snap.sorted = sortByStatistic(within(index, vhosts), column, snap.column)
	default:
		snap.sorted = s.sortByField(ctx, within(index, vhosts), column)
		err = ctx.Err() // if ctx has ended, the order may be based on incomplete node responses
	}
	if err == nil || snap.column.Partial() { // after a timeout, cache the values read so far, so that the next request can continue from there
		s.snapshots.put(&snap)
	}
	if err != nil {
		return nil, fmt.Errorf("sorting the queues did not finish in time; repeat the request: %w", err)
	}
	return snap.sorted, nil
}

func sortByStatistic(names []queueName, name string, column nodequery.Column) []queueName {
	return api.Sorted(names, func(q queueName) float64 {
		value, ok := column.Values[q.id]
		if !ok && name == nodequery.HeadColumn {
			return math.Inf(1) // queues without a timestamp come last
		}
		return value
	}, cmp.Compare[float64])
}

// sortByField sorts by a field of the queues' definition, placement, state or owner. It does not handle statistics.
func (s *queueAPI) sortByField(ctx context.Context, names []queueName, column string) []queueName {
	type location struct { // cache key for placement lookups: queues with the same location are on the same nodes
		group uint64
		home  string
	}
	field, _, _ := strings.Cut(column, ".")
	examples, ownerIDs := make(map[location]*topology.Queue), make(map[string]bool)
	s.eachQueue(names, func(_ *topology.Topology, _ int, q *topology.Queue) {
		examples[location{q.Group, q.Home}] = q
		if q.Owner != "" && field == "owner_pid_details" {
			ownerIDs[q.Owner] = true
		}
	})
	places := make(map[location]Place, len(examples))
	for at, q := range examples {
		places[at] = s.placeOf(q) // outside eachQueue, because placeOf also locks the definitions and could deadlock there
	}
	owners := s.owners(ctx, slices.Collect(maps.Keys(ownerIDs)))
	var responding map[string]bool
	if field == "state" {
		responding = s.peers.Responding(ctx)
	}
	keys := make([]api.SortKey, len(names))
	var j queueJSON // declared once, because passing it to reflection would otherwise allocate for every queue
	s.eachQueue(names, func(t *topology.Topology, i int, q *topology.Queue) {
		j = describeQueue(t, q, field)
		j.at(q, places[location{q.Group, q.Home}])
		if field == "state" && !responding[j.Node] {
			j.State = "down"
		}
		j.Owner = owners[q.Owner]
		keys[i] = api.KeyOf(api.FieldAt(reflect.ValueOf(&j), column))
	})
	return api.SortedByKeys(names, keys, api.SortKey.Compare)
}

// eachQueue calls f for each named queue, skipping deleted queues. The calls run inside a View.
func (s *queueAPI) eachQueue(names []queueName, f func(t *topology.Topology, i int, q *topology.Queue)) {
	s.defs.View(func(t *topology.Topology) {
		for i, n := range names {
			if q := t.QueueByID(n.id); q != nil {
				f(t, i, q)
			}
		}
	})
}

// queueIndex caches all queue names in sorted order, so that serving one page of the queue list does not need to sort them all.
type queueIndex struct {
	mu     sync.Mutex
	list   []queueName // immutable once returned
	count  int         // the topology's queue count when list was built
	lastID queue.ID

	recoveries uint64
}

type queueName struct {
	vhost, name string
	id          queue.ID
	stream      bool
}

func nameOfQueue(q *topology.Queue) queueName { return queueName{q.VHost, q.Name, q.ID, q.Stream()} }

func (a queueName) compare(b queueName) int {
	if a.vhost != b.vhost {
		return strings.Compare(a.vhost, b.vhost)
	}
	return strings.Compare(a.name, b.name)
}

// names returns the queues to list, sorted by virtual host and name. It reuses the cached list while the last queue ID and the queue count
// are unchanged. That detects every change: a new queue raises the last ID, and a deletion without a new queue lowers the count. Only
// a recovered orphan has an old ID.
func (x *queueIndex) names(t *topology.Topology) []queueName {
	x.mu.Lock()
	defer x.mu.Unlock()
	count, lastID := t.QueueCount(), t.LastID()
	if t.Recoveries() != x.recoveries {
		x.list, x.count, x.lastID, x.recoveries = allNames(t), count, lastID, t.Recoveries()
	}
	if x.list != nil && count == x.count && lastID == x.lastID {
		return x.list
	}
	if lastID < x.lastID || uint64(lastID-x.lastID) > uint64(count) { // rebuild the index if the IDs went backward, or if looking up every new ID would cost more than a rebuild
		x.list, x.count, x.lastID = allNames(t), count, lastID
		return x.list
	}
	added := make([]queueName, 0, lastID-x.lastID)
	for id := x.lastID + 1; id <= lastID; id++ {
		if q := t.QueueByID(id); q != nil && !q.Hidden() && !topology.IsReplyQueue(q.Name) {
			added = append(added, nameOfQueue(q))
		}
	}
	slices.SortFunc(added, queueName.compare)
	x.list, x.count, x.lastID = merge(t, x.list, added), count, lastID
	return x.list
}

func allNames(t *topology.Topology) []queueName {
	list := make([]queueName, 0, t.QueueCount())
	for _, vhost := range t.VHosts() {
		for _, q := range t.Queues(vhost) {
			if !topology.IsReplyQueue(q.Name) { // RabbitMQ does not list these as queues
				list = append(list, nameOfQueue(q))
			}
		}
	}
	return list
}

// merge combines the two sorted lists, dropping queues that have been deleted.
func merge(t *topology.Topology, old, added []queueName) []queueName {
	list := make([]queueName, 0, len(old)+len(added))
	for _, q := range old {
		if t.QueueByID(q.id) == nil {
			continue
		}
		for len(added) > 0 && added[0].compare(q) < 0 {
			list, added = append(list, added[0]), added[1:]
		}
		list = append(list, q)
	}
	return append(list, added...)
}

// within returns the queues in the given virtual hosts. vhosts must be sorted. The result may alias the input slice.
func within(all []queueName, vhosts []string) []queueName {
	parts, length := make([][]queueName, len(vhosts)), 0
	for i, vhost := range vhosts {
		parts[i] = inVHost(all, vhost)
		length += len(parts[i])
	}
	switch {
	case length == len(all):
		return all
	case len(parts) == 1:
		return parts[0]
	}
	return slices.Concat(parts...)
}

// inVHost returns the subslice with the queues of a virtual host.
func inVHost(list []queueName, vhost string) []queueName {
	first, _ := slices.BinarySearchFunc(list, vhost, func(q queueName, v string) int { return cmp.Compare(q.vhost, v) })
	n, _ := slices.BinarySearchFunc(list[first:], vhost, func(q queueName, v string) int {
		if q.vhost == v {
			return -1
		}
		return 1
	})
	return list[first : first+n]
}
