package removal

import (
	"hash/fnv"
	"maps"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/warrenmq/warren/broker/queue"
)

// MaxBytes is the memory limit of a record on a large node.
const MaxBytes = 32_000_000

const (
	// A virtual host's entries are spread over shards by a hash of their queue's name, or of their exchange's name if they were not routed.
	// A shard for each name would need memory for each name, and the shards of deleted queues would crowd out the others.
	queueShards    = 32
	exchangeShards = 8

	// A shard's chunks double in size, so that a shard with few entries stays small. These sizes have no overhead in Go's allocator.
	minChunkBytes = 512
	maxChunkBytes = 16 << 10

	gapsPerShard = 16
	// gapJoinTime is the longest pause within one gap.
	gapJoinTime = time.Minute

	// The estimates of overhead allow for the unused capacity of slices and maps.
	chunkOverhead = 4 * int64(unsafe.Sizeof(chunk{}))
	gapOverhead   = 2 * int64(unsafe.Sizeof(Gap{}))
	vhostOverhead = int64(unsafe.Sizeof(vhostRecord{})) + 1024
)

// Record is a node's record of recent removals. It is safe for concurrent use.
//
// When the record is full, it drops the oldest entries of the largest shard of the largest virtual host. A flood of removals therefore
// replaces its own entries, and leaves every other virtual host and shard an equal share.
type Record struct {
	limit   int64 // for the entries and gaps
	now     func() time.Time
	started time.Time

	mu      sync.Mutex
	vhosts  map[string]*vhostRecord
	backlog backlog
	bytes   int64     // excluding the backlog
	since   time.Time // the initial value of vhostRecord.since; it advances when a whole virtual host is evicted
}

type vhostRecord struct {
	name   string
	bytes  int64
	since  time.Time // see Result.Since
	shards [queueShards + exchangeShards]shard
}

type shard struct {
	bytes  int64
	chunks []chunk // oldest first
	gaps   []Gap   // oldest first

	allowance allowance
}

// chunk holds encoded entries. Written bytes never change, so a search reads them without the lock.
type chunk struct {
	entries []byte
	newest  int64 // Unix nanoseconds
}

// New returns an empty record that uses at most limit bytes, and never more than MaxBytes. The clock must return the cluster time.
func New(limit int64, now func() time.Time) *Record {
	started := now().UTC()
	limit = min(limit, MaxBytes)
	return &Record{
		limit: limit - limit/backlogShare, now: now, started: started, since: started, vhosts: make(map[string]*vhostRecord),
		backlog: backlog{limit: limit / backlogShare, wake: make(chan struct{}, 1)},
	}
}

// Bytes returns the memory in use.
func (r *Record) Bytes() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bytes + r.backlog.bytes + r.backlog.batchBytes
}

// Forget drops everything about a virtual host. Call it when a virtual host is created, so that its users cannot see the messages of an
// earlier one with the same name.
func (r *Record) Forget(vhost string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v := r.vhosts[vhost]; v != nil {
		r.dropVHost(v)
	}
	for _, j := range r.backlog.jobs {
		if j.vhost == vhost {
			j.forgotten.Store(true)
		}
	}
}

// forgetDeleted frees the memory of deleted virtual hosts. The deletion itself is too early, because their queues are deleted afterward.
func (r *Record) forgetDeleted(exists func(vhost string) bool) {
	r.mu.Lock()
	names := slices.Collect(maps.Keys(r.vhosts))
	r.mu.Unlock()
	for _, name := range names {
		if !exists(name) {
			r.Forget(name)
		}
	}
}

// Add records the removal of one message, regardless of the rate limits. It keeps no reference to m.
func (r *Record) Add(vhost string, at time.Time, c Cause, m *queue.Message) {
	r.add(vhost, at, 0, &c, m)
}

func (r *Record) add(vhost string, at time.Time, key uint64, c *Cause, m *queue.Message) {
	var buffer entryBuffer
	entry := appendEntry(buffer[:0], at, key, c, m)
	r.mu.Lock()
	defer r.mu.Unlock()
	v, s := r.shardOf(vhost, c)
	size := minChunkBytes
	if n := len(s.chunks); n > 0 {
		last := &s.chunks[n-1]
		if len(entry) <= cap(last.entries)-len(last.entries) {
			last.entries, last.newest = append(last.entries, entry...), max(last.newest, at.UnixNano())
			return
		}
		size = min(2*cap(last.entries), maxChunkBytes)
	}
	for size < len(entry) {
		size *= 2
	}
	s.chunks = append(s.chunks, chunk{append(make([]byte, 0, size), entry...), at.UnixNano()})
	r.charge(v, s, int64(size)+chunkOverhead)
	r.evict()
}

// AddGap records the removal of n messages that were not identified.
func (r *Record) AddGap(vhost string, at time.Time, c Cause, n uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addGap(vhost, at, &c, n)
}

func (r *Record) addGap(vhost string, at time.Time, c *Cause, n uint64) {
	if n == 0 {
		return
	}
	at = at.UTC()
	v, s := r.shardOf(vhost, c)
	for i := len(s.gaps) - 1; i >= 0; i-- {
		if g := &s.gaps[i]; g.Cause == *c && at.Sub(g.Last) <= gapJoinTime {
			g.Count, g.Last = g.Count+n, later(g.Last, at)
			if at.Before(g.First) {
				g.First = at
			}
			return
		}
	}
	if len(s.gaps) == gapsPerShard {
		r.dropOldestGap(v, s)
	}
	s.gaps = append(s.gaps, Gap{VHost: v.name, First: at, Last: at, Count: n, Cause: *c})
	r.charge(v, s, gapOverhead+c.size())
	r.evict()
}

// size returns the bytes of the names that a Cause keeps in memory.
func (c *Cause) size() int64 {
	return int64(len(c.Queue) + len(c.UnroutedBy) + len(c.DeadLetterExchange))
}

// shardOf returns the shard for a cause, and creates its virtual host if necessary. The caller must call evict before it unlocks.
func (r *Record) shardOf(vhost string, c *Cause) (*vhostRecord, *shard) {
	v := r.vhosts[vhost]
	if v == nil {
		v = &vhostRecord{name: vhost, since: r.since, bytes: vhostOverhead}
		r.vhosts[vhost] = v
		r.bytes += v.bytes
	}
	if c.Action == NotRouted {
		return v, &v.shards[queueShards+hash(c.UnroutedBy)%exchangeShards]
	}
	return v, &v.shards[hash(c.Queue)%queueShards]
}

func hash(name string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(name))
	return h.Sum32()
}

func (r *Record) charge(v *vhostRecord, s *shard, bytes int64) {
	r.bytes += bytes
	v.bytes += bytes
	s.bytes += bytes
}

// evict drops old entries until the record is within its limit.
func (r *Record) evict() {
	for r.bytes > r.limit {
		v, s := r.largest()
		switch {
		case len(s.chunks) > 0:
			r.dropOldestChunk(v, s)
		case len(s.gaps) > 0:
			r.dropOldestGap(v, s)
		default:
			r.since = later(r.since, v.since)
			r.dropVHost(v)
		}
	}
}

// largest returns the largest virtual host and its largest shard.
func (r *Record) largest() (v *vhostRecord, s *shard) {
	for _, other := range r.vhosts {
		if v == nil || other.bytes > v.bytes {
			v = other
		}
	}
	for i := range v.shards {
		if s == nil || v.shards[i].bytes > s.bytes {
			s = &v.shards[i]
		}
	}
	return v, s
}

func (r *Record) dropOldestChunk(v *vhostRecord, s *shard) {
	v.since = later(v.since, time.Unix(0, s.chunks[0].newest).UTC())
	r.charge(v, s, -int64(cap(s.chunks[0].entries))-chunkOverhead)
	s.chunks = withoutFirst(s.chunks)
}

func (r *Record) dropOldestGap(v *vhostRecord, s *shard) {
	v.since = later(v.since, s.gaps[0].Last)
	r.charge(v, s, -gapOverhead-s.gaps[0].size())
	s.gaps = withoutFirst(s.gaps)
}

func (r *Record) dropVHost(v *vhostRecord) {
	r.bytes -= v.bytes
	delete(r.vhosts, v.name)
}

// withoutFirst removes the first element, and frees the capacity of a list that is at most half full.
func withoutFirst[T any](list []T) []T {
	list = slices.Delete(list, 0, 1)
	if 2*len(list) > cap(list) {
		return list
	}
	return append([]T(nil), list...)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
