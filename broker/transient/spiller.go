package transient

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient/spill"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// fileBytesMax is the size at which a spill file takes no more entries. An entry is never split, so the file may be larger.
	fileBytesMax = 16 << 20
	// checkEvery is the retry interval after a failed spill. It is also the pause between reclaim passes.
	checkEvery = time.Second
	// reclaimRest throttles disk space reclamation, which holds the log's lock and so blocks all transient queues. After holding the lock
	// for time d, the spiller pauses for reclaimRest*d, so it holds the lock at most 2% of the time.
	reclaimRest = 50
)

// SpillConfig configures a Spiller.
type SpillConfig struct {
	Disk spill.Disk
	// CheckSpace returns an error if the disk is too full for another file.
	CheckSpace func() error
	Logger     *slog.Logger
}

// Spiller moves a Log's oldest messages to disk whenever memory use exceeds half the limit. It also reclaims the disk space of settled
// messages. It does not lock the Log while writing.
//
// It measures the free disk space before each file, because it could otherwise fill the disk before the next check of the disk alarm. To
// compact a file, it asks the state machine which messages are live. Each 64 KiB block of a file takes 40 bytes of memory.
type Spiller struct {
	cfg     SpillConfig
	log     *Log
	store   *spill.Store
	wake    chan struct{}
	fatal   chan error
	stalled atomic.Bool // whether the last spill failed

	// Used only by Run.
	examined uint64    // log index when the last reclaim pass began; passes are skipped while it is unchanged; set to 0 to force one
	cursor   uint64    // next entry index for the current reclaim pass; 0 between passes
	warned   time.Time // time of the last logged reclaim error
}

// NewSpiller attaches a Spiller to l. Call it before the first use of l.
func NewSpiller(l *Log, cfg SpillConfig) *Spiller {
	l.spiller = &Spiller{cfg: cfg, log: l, store: spill.New(cfg.Disk), wake: make(chan struct{}, 1), fatal: make(chan error, 1)}
	return l.spiller
}

// SpillStats describes the memory and disk usage of transient queues.
type SpillStats struct {
	MemoryBytes, MemoryLimit, DiskBytes uint64
	Stalled                             bool // whether a full or failing disk is preventing a necessary spill
}

// Stats returns the current statistics.
func (s *Spiller) Stats() SpillStats {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return SpillStats{MemoryBytes: s.log.kept, MemoryLimit: s.log.limit, DiskBytes: s.store.Bytes(), Stalled: s.stalled.Load()}
}

// Run spills messages and reclaims disk space until ctx is done, then removes all files. It returns an error if a spilled
// message cannot be read back. The node must then stop, because it can neither deliver the message nor silently skip it.
func (s *Spiller) Run(ctx context.Context) error {
	defer func() {
		if err := s.store.Clear(); err != nil {
			s.cfg.Logger.Warn("cannot remove the temporary files of transient queues; they will be removed at the next start", "error", err)
		}
	}()
	var check <-chan time.Time // timer for the next spill retry or reclaim step; nil if neither is pending
	for {
		wake := s.wake
		if s.stalled.Load() {
			wake = nil // after a failed spill, retry on the timer instead of on every publish
		}
		select {
		case <-ctx.Done():
			return nil
		case err := <-s.fatal:
			return err
		case <-wake:
			s.spill()
		case <-check:
			check = s.reclaim()
			if s.stalled.Load() {
				s.spill()
			}
		}
		if check == nil && (s.stalled.Load() || s.store.Bytes() > 0) {
			check = time.After(checkEvery)
		}
	}
}

// signal tells the spiller that memory is filling up. It does not block.
func (s *Spiller) signal() {
	wait.Signal(s.wake)
}

// spill writes one file if memory is filling up. If the write fails, the messages stay in memory.
func (s *Spiller) spill() {
	var err error
	if entries := s.log.oldest(); len(entries) > 0 {
		if err = s.cfg.CheckSpace(); err == nil {
			err = s.store.Append(func(add spill.Add) error { return addEntries(entries, add) })
		}
		if err == nil {
			s.log.evict(entries)
		}
	}
	s.log.resume()
	switch was := s.stalled.Swap(err != nil); {
	case err != nil && !was:
		s.cfg.Logger.Warn("cannot move messages of transient queues to disk; publishers to these queues will be blocked when the memory limit is reached",
			"transient_bytes", s.log.limit, "error", err)
	case err == nil && was:
		s.cfg.Logger.Info("messages of transient queues can be moved to disk again")
	}
}

func addEntries(entries []liveEntry, add spill.Add) error {
	for _, e := range entries {
		for _, ordinal := range e.ordinals {
			message, err := queue.EncodedMessage(e.batch, ordinal)
			if err == nil {
				err = add(queue.Ref{Index: e.index, Ordinal: ordinal}, message)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// reclaim performs one step of a pass over the spill files. It removes fully consumed files from the head, and then checks whether the file
// at s.cursor can be removed or compacted. It returns a timer for the next step, or nil if the pass is complete.
func (s *Spiller) reclaim() <-chan time.Time {
	if s.cursor == 0 {
		index := s.log.lastIndex()
		if index == s.examined {
			return nil
		}
		s.examined, s.cursor = index, 1
	}
	var locked time.Duration
	live := func(first, last uint64, yield func(uint64, []uint32) bool) {
		s.log.Locked(func(state *queue.State) {
			began := time.Now()
			state.LiveEntries(first, last, yield)
			locked += time.Since(began)
		})
	}
	trimErr := s.store.TrimHead(live)
	var err error
	s.cursor, err = s.store.Reclaim(s.cursor, live)
	if err = errors.Join(trimErr, err); err != nil && !s.readFailed(err) {
		s.examined = 0
		if time.Since(s.warned) >= time.Minute {
			s.warned = time.Now()
			s.cfg.Logger.Warn("cannot free the disk space of messages that were removed from transient queues", "error", err)
		}
	}
	if s.cursor == 0 {
		return nil
	}
	return time.After(reclaimRest * locked)
}

// read returns a spilled message.
func (s *Spiller) read(ref queue.Ref) (queue.Message, error) {
	encoded, err := s.readEncoded(ref)
	if err != nil {
		return queue.Message{}, err
	}
	return queue.DecodeMessage(encoded)
}

func (s *Spiller) readEncoded(ref queue.Ref) ([]byte, error) {
	encoded, err := s.store.Read(ref)
	if err != nil {
		s.readFailed(err)
		return nil, fmt.Errorf("transient queues: entry %d: %w", ref.Index, err)
	}
	return encoded, nil
}

// readFailed reports whether err means that spilled messages are lost. If so, it makes Spiller.Run return an error.
func (s *Spiller) readFailed(err error) bool {
	if _, ok := errors.AsType[*spill.ReadError](err); !ok || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return false
	}
	wait.TrySend(s.fatal, fmt.Errorf("messages of transient queues are lost; check the disk, and that no other program removes files from the data directory: %w", err))
	return true
}
