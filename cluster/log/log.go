package log

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/wait"
)

// Config configures a Log. Zero fields select the defaults.
type Config struct {
	SegmentBytes   int64         // preallocated size of a segment; default 32 MiB
	CacheBytes     int64         // memory for recent and read-ahead entries; default 48 MiB
	ReadAheadBytes int           // read size for sequential readers; default 1 MiB
	OpenFiles      int           // maximum number of sealed segments kept open for reading; default 128
	StallTimeout   time.Duration // time limit for a write or sync, after which Run fails; default 60 s
	ReclaimBytes   int64         // approximate compaction I/O limit in bytes/s, added to the append rate; default 64 MiB
	ScrubBytes     int64         // approximate scrubber read rate in bytes/s; default 4 MiB; negative disables scrubbing
	Logger         *slog.Logger

	// Thin compacts a batch down to the messages with the given ordinals. The ordinals are in ascending order, and each retained message
	// must keep its ordinal. If Thin is nil, compaction keeps or removes entire entries.
	Thin func(payload []byte, ordinals []uint32) []byte
	// CountMessages optionally returns the number of messages in a stored batch from a few small reads. It lets the compactor skip reading
	// a large entry whose messages are all live.
	CountMessages func(size int64, readAt func(b []byte, offset int64) error) (int, error)

	// OnCorrupt is called the first time a read reveals that a group is corrupt. It must not block. For corruption found during Open, use
	// Log.Corrupt instead.
	OnCorrupt func(group uint64, err error)

	// Spare reports whether a group can keep running while the local replica resynchronizes. The scrubber and the compactor mark a group
	// corrupt only if Spare returns true. A nil Spare counts as true for every group.
	Spare func(group uint64) bool

	// RepairRecords confines corruption to single records where possible. Reading a corrupt record then fails with ErrCorruptRecord, and
	// the caller must repair the records listed by Group.CorruptRecords. If RepairRecords is false, any corrupt record marks its whole
	// group corrupt.
	RepairRecords bool

	// KeepReserve sets aside one segment's worth of disk space, with which the log can still free space when the disk is full.
	KeepReserve bool
	// LowDisk reports whether disk space is short. Compaction then also copies segments that are mostly live. Nil means never.
	LowDisk func() bool
	// OnFull is called when the disk has no room for the next segment, and when it has room again. It must not block.
	OnFull func()
}

func (c Config) withDefaults() Config {
	c.SegmentBytes = cmp.Or(c.SegmentBytes, 32<<20)
	c.CacheBytes = cmp.Or(c.CacheBytes, 48<<20)
	c.ReadAheadBytes = cmp.Or(c.ReadAheadBytes, 1<<20)
	c.OpenFiles = cmp.Or(c.OpenFiles, 128)
	c.StallTimeout = cmp.Or(c.StallTimeout, stall.DefaultTimeout)
	c.ReclaimBytes = cmp.Or(c.ReclaimBytes, 64<<20)
	c.ScrubBytes = cmp.Or(c.ScrubBytes, 4<<20)
	defaults.Set(&c.Logger, slog.Default())
	defaults.Set(&c.OnCorrupt, func(uint64, error) {})
	defaults.Set(&c.OnFull, func() {})
	defaults.Set(&c.Spare, func(uint64) bool { return true })
	return c
}

// Validate reports the first invalid setting.
func (c Config) Validate() error {
	c = c.withDefaults()
	switch {
	case c.SegmentBytes < minSegment || c.SegmentBytes > maxSegment:
		return fmt.Errorf("segment size %d is not between %d and %d", c.SegmentBytes, minSegment, maxSegment)
	case c.CacheBytes < 0:
		return fmt.Errorf("cache size %d is negative", c.CacheBytes)
	case c.ReadAheadBytes < blockBytes || c.ReadAheadBytes > 64<<20:
		return fmt.Errorf("read-ahead size %d is not between %d and %d", c.ReadAheadBytes, blockBytes, 64<<20)
	case c.OpenFiles < 1:
		return fmt.Errorf("open segment limit %d is less than 1", c.OpenFiles)
	case c.ReclaimBytes < 0:
		return fmt.Errorf("compaction rate of %d bytes per second is negative", c.ReclaimBytes)
	case c.StallTimeout < 0:
		return fmt.Errorf("stall timeout %v is negative", c.StallTimeout)
	}
	return nil
}

var (
	// ErrStopped means that the log is no longer running.
	ErrStopped = errors.New("log has stopped")
	// ErrStalled means that a disk operation timed out. The process must stop.
	ErrStalled = errors.New("disk is not responding")
	// ErrNoSpace means that an entry was not stored because the disk is full. The log keeps running.
	ErrNoSpace = errors.New("no space for a new log segment")
	// ErrOrder means that the entries do not directly follow the group's last entry.
	ErrOrder = errors.New("entries out of order")
)

// Log is the shared log of a node.
type Log struct {
	fs    FS
	dir   string
	cfg   Config
	lock  io.Closer
	files *files
	stats stats

	activity activity
	reserve  reserve

	// repairing is held while corruption is examined or overwritten, and is taken before all other locks. It is not a mutex, because
	// virtual time stops while a goroutine waits for one.
	repairing chan struct{}

	recent *cache // recently stored entries
	ahead  *cache // entries read from disk

	mu           sync.Mutex
	groups       map[uint64]*Group
	segments     []*segment
	unattributed error      // corruption that cannot be attributed to a group
	queue        []*request // requests waiting for the writer
	free         []*request
	buffers      [][]byte // pool of read-ahead buffers
	err          error    // why the log stopped

	wake        chan struct{} // wakes the writer when a request is waiting
	ended       chan struct{} // closed when err is set
	offers      chan offer    // carries the next segment from the preallocator to the writer
	drawReserve chan struct{} // asks the preallocator for a reserve segment
	sealing     chan *segment // carries full segments to the preallocator for sealing
	used        chan used     // carries the files of removed segments to the preallocator for reuse
	compactWake chan struct{} // signals that there may be something to compact
	rotated     chan struct{} // signals to the compactor that the writer has started a new segment
	running     atomic.Bool
	warned      atomic.Int64 // time of the last warning about file descriptors

	start recovered // initial state of the writer and the preallocator
	fresh bool
}

// Open locks the directory and recovers the log from it. Corrupt groups do not make Open fail; see Log.Corrupt. An error (ErrLocked,
// ErrNewer or an I/O error) means that the whole log is unusable.
func Open(fs FS, dir string, cfg Config) (*Log, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("log configuration: %w", err)
	}
	cfg = cfg.withDefaults()
	if err := fs.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("create log directory: %w", err)
	}
	lock, err := fs.Lock(path.Join(dir, lockName))
	if err != nil {
		return nil, fmt.Errorf("lock log directory: %w", err)
	}
	l := &Log{
		fs: fs, dir: dir, cfg: cfg, lock: lock, repairing: make(chan struct{}, 1),
		files:       newFiles(fs, cfg.OpenFiles),
		recent:      newCache(cfg.CacheBytes * 3 / 4),
		ahead:       newCache(cfg.CacheBytes / 4),
		groups:      map[uint64]*Group{},
		wake:        make(chan struct{}, 1),
		ended:       make(chan struct{}),
		offers:      make(chan offer),
		drawReserve: make(chan struct{}),
		sealing:     make(chan *segment, sealingMax),
		used:        make(chan used, usedMax),
		compactWake: make(chan struct{}, 1),
		rotated:     make(chan struct{}, 1),
	}
	l.reserve.init(fs, dir, cfg)
	began := time.Now()
	if err := l.recover(); err != nil {
		return nil, errors.Join(fmt.Errorf("recover log: %w", err), l.Close())
	}
	corrupt := len(l.Corrupt())
	l.stats.corruptions.Add(uint64(corrupt))
	attrs := []any{"directory", dir, "segments", len(l.segments), "groups", len(l.Groups()), "duration", time.Since(began)}
	if corrupt > 0 { // omit a zero count, so that searching the logs for "corrupt" does not match a clean start
		attrs = append(attrs, "corrupt_groups", corrupt)
	}
	cfg.Logger.Info("Raft log opened", attrs...)
	return l, nil
}

// Fresh reports whether the log is new, meaning that Open found no segments.
func (l *Log) Fresh() bool { return l.fresh }

// Close closes the files and releases the directory lock. All pending and later calls fail with ErrStopped. Call Close only after Run has
// returned. After a disk stall, Close does not touch the disk, so the files and the lock stay held until the process exits.
func (l *Log) Close() error {
	l.end(ErrStopped)
	if errors.Is(l.err, ErrStalled) {
		return nil
	}
	return errors.Join(l.files.close(), l.lock.Close())
}

// Group returns the log of one group. A group without records normally starts empty. If the log has lost records of an unknown group (see
// UnattributedCorruption), such a group counts as corrupt until DropGroup is called, because the lost records may have been its own.
func (l *Log) Group(id uint64) *Group {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, known := l.groups[id]
	g := l.groupLocked(id)
	if !known && l.unattributed != nil {
		g.corrupt = fmt.Errorf("the log entries of group %d may have been lost: %w", id, l.unattributed)
	}
	return g
}

func (l *Log) groupLocked(id uint64) *Group {
	g := l.groups[id]
	if g == nil {
		g = &Group{log: l, id: id, possibleLoss: l.unattributed, corruptionFound: make(chan struct{}, 1)}
		g.ingesting.turn = make(chan struct{}, 1)
		l.groups[id] = g
	}
	return g
}

// Groups returns the sorted IDs of the groups that have data in the log.
func (l *Log) Groups() []uint64 {
	return slices.Collect(func(yield func(uint64) bool) {
		for _, g := range l.allGroups() {
			if g.used() && !yield(g.id) {
				return
			}
		}
	})
}

func (l *Log) allGroups() []*Group {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(maps.Values(l.groups), func(a, b *Group) int {
		if a.id < b.id {
			return -1
		}
		return 1
	})
}

// Corrupt returns the corrupt groups with their errors. All operations on such a group fail until DropGroup.
func (l *Log) Corrupt() map[uint64]error {
	corrupt := map[uint64]error{}
	for _, g := range l.allGroups() {
		if err := g.check(); err != nil {
			corrupt[g.id] = err
		}
	}
	return corrupt
}

// UnattributedCorruption returns an error if the log has corruption that cannot be attributed to a group. Every group is then corrupt,
// unless DropGroup was called for it after the corruption.
func (l *Log) UnattributedCorruption() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unattributed
}

// DropGroup durably discards all data of a group and clears its corruption mark. The group is then empty and can be reused.
func (l *Log) DropGroup(id uint64) error {
	r := l.request(l.Group(id))
	r.kind = requestDrop
	return l.submit(r)
}

// submit queues a request for the writer and waits for the result.
func (l *Log) submit(r *request) error {
	l.mu.Lock()
	if err := l.err; err != nil {
		l.mu.Unlock()
		return err
	}
	l.queue = append(l.queue, r)
	l.mu.Unlock()
	wait.Signal(l.wake)
	select {
	case err := <-r.done:
		l.recycle(r)
		return err
	case <-l.ended: // a hung writer may still hold r, so r is not recycled
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.err
	}
}

// end makes all pending and future log operations fail with err. Calling end again has no effect.
func (l *Log) end(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = err
		close(l.ended)
	}
}

const (
	// cacheAge is the age after which a newly written entry is due for eviction. Caught-up followers and consumers have read it by then.
	// Without an age limit, a trickle of small entries would gradually fill the cache with data that is not read again.
	cacheAge = 10 * time.Second
	// cacheRest is the idle time after which the read-ahead cache is emptied.
	cacheRest = 30 * time.Second
)

// EmptyCaches frees all cached entries and pooled buffers.
func (l *Log) EmptyCaches() {
	l.recent.empty()
	l.ahead.empty()
	l.dropBuffers()
}

// dropBuffers frees the pooled read buffers and requests. Under load the pools soon refill.
func (l *Log) dropBuffers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buffers, l.free = nil, nil
}

// Run writes appended entries until ctx is canceled, then returns nil. An error means that the state of the disk is unknown. All pending
// and future writes then fail with that error, and the process must stop. If the disk hangs, Run returns ErrStalled and abandons the
// blocked goroutine.
func (l *Log) Run(ctx context.Context) error {
	if l.running.Swap(true) {
		return errors.New("log is already running")
	}
	err := l.run(ctx)
	l.end(ErrStopped)
	return err
}

func (l *Log) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := &writer{l: l, pulse: &l.activity.writer}
	k := &preallocator{l: l, pulse: &l.activity.preallocator}
	c := &compactor{l: l, pulse: &watchdog.Pulse{}}
	l.start.initialize(w, k)
	s := &scrubber{l: l, pulse: &watchdog.Pulse{}}
	ended := make(chan error, 4) // one slot per goroutine, so that none blocks after Run has returned
	work := func(what string, run func(context.Context) error) {
		go func() {
			err := run(ctx)
			if err != nil {
				err = fmt.Errorf("%s: %w", what, err)
			}
			ended <- err
		}()
	}
	work("write log", w.run)
	work("preallocate or seal log segment", k.run)
	work("compact log", c.run)
	work("scrub log", func(ctx context.Context) error { s.run(ctx); return nil })

	writing, preallocating, compacting, scrubbing := watchdog.On(w.pulse), watchdog.On(k.pulse), watchdog.On(c.pulse), watchdog.On(s.pulse)
	tick := time.NewTicker(watchdog.Interval(l.cfg.StallTimeout))
	defer tick.Stop()
	rest := time.NewTicker(cacheRest)
	defer rest.Stop()
	age := time.NewTicker(cacheAge)
	defer age.Stop()
	fail := func(err error) {
		l.end(fmt.Errorf("%w: %w", ErrStopped, err))
		cancel()
	}
	var failed error
	for running := 4; running > 0; {
		select {
		case err := <-ended:
			running--
			if err != nil && !errors.Is(err, ErrStopped) && failed == nil {
				failed = err
				fail(failed)
			}
		case <-age.C:
			l.recent.age()
		case <-rest.C:
			l.ahead.rest()
			l.dropBuffers()
		case <-tick.C:
			// A goroutine stuck on the disk counts as a stall only if something waits for it. The writer always counts, and the
			// preallocator counts while the writer waits for it. During shutdown, every goroutine counts, including the compactor and the
			// scrubber.
			stopping := ctx.Err() != nil
			preallocStalled, compactStalled, scrubStalled := preallocating.Stalled(), compacting.Stalled(), scrubbing.Stalled()
			writerStalled := writing.Stalled() || (preallocStalled && l.activity.awaitsSegment.Load())
			stopStalled := stopping && (preallocStalled || compactStalled || scrubStalled)
			if writerStalled || stopStalled {
				err := fmt.Errorf("log made no progress for %v: %w", l.cfg.StallTimeout, ErrStalled)
				fail(err)
				return errors.Join(failed, err)
			}
		}
	}
	return failed
}
