// Package transient implements non-durable and exclusive queues. As in RabbitMQ, such a queue lives on one node and is lost when
// that node stops. It uses the same state machine and engine as a replicated queue, but its log is just a map of batches.
//
// The log has a memory limit and keeps only live messages, including pending dead letters. When memory use exceeds half the limit,
// a Spiller moves the oldest messages to disk. The limit is therefore reached only if the disk is full, failing or slower than
// the publishers. Publishes then wait in order for free memory.
//
// A dead letter from a transient queue never waits, because it might be waiting for the very memory that it occupies. If the
// dead letter does not fit, it is refused and stays in its source queue. The bounds are:
//
//   - A dead letter from this node is accepted until memory use reaches twice the limit. Moving it frees as much memory as the
//     new copy takes, unless there are several target queues.
//   - A dead letter from another node is accepted until memory use reaches the limit. A refused dead letter keeps using memory
//     on its source node, so that node eventually blocks its publishers too.
//   - Both bounds rise by limit/stepParts each time the message is dead-lettered. Without this headroom, two full nodes could
//     refuse each other's dead letters forever. An accepted message either waits for a consumer, or is dead-lettered again
//     and gets more headroom.
//
// # Locks
//
// Log.proposing is taken before Log.mu, and Log.mu before removal.Record.mu.
package transient

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/queuelog"
)

// sweepBytes is the number of appended or settled bytes after which a sweep, which frees settled messages, is worth its cost.
const sweepBytes = 4 << 20

// sweepRest keeps a full log from spending all its time on sweeps, the scans that free settled messages. A sweep that would free little
// memory must wait for sweepRest times the duration of the previous sweep.
const sweepRest = 8

// stepParts sets the headroom above the memory limit for a dead letter from a transient queue: limit/stepParts for each time that the
// message has been dead-lettered. If it moves between this node's own queues, the headroom grows by another whole limit.
const stepParts = 16

// entryBytes is the approximate memory overhead per entry.
const entryBytes = 128

// Log is a group's log in memory. It implements leader.Log.
type Log struct {
	Clock leader.TimeSource // supplies entry timestamps; set it before the first proposal

	onApply func(touched []queue.ID)
	limit   uint64 // memory limit in bytes, above which publishes wait
	reader  queue.MessageReader

	spiller *Spiller      // if nil, all messages stay in memory
	spilled atomic.Uint64 // entry index up to which all live messages are on disk; written under mu

	mu      sync.Mutex
	state   *queue.State
	batches map[uint64][]byte // by entry index
	index   uint64
	kept    uint64    // total size of the batches, plus an overhead of entryBytes per batch
	moved   uint64    // bytes appended or settled since memory was last freed (see sweepBytes); unknown sizes count as 0
	live    uint64    // message count at the last sweep, plus messages appended since then
	settled uint64    // messages settled since the last sweep
	rested  time.Time // until this time, a full log skips sweeps that would free only a few messages; see sweepRest

	proposing        sync.Mutex // keeps responses in proposal order; guards the fields below
	waiting          []proposal // FIFO of publishes waiting for memory; short, since each edge limits its batches in flight
	recheckScheduled bool       // whether a timer will retry the waiting publishes
}

var _ queuelog.Log = (*Log)(nil)

// proposal is a decoded batch and its completion callback.
type proposal struct {
	batch    []byte
	commands []queue.Command
	done     func([]queue.Result, error)
}

// NewLog returns an empty log with an approximate memory limit in bytes. After each entry, onApply receives the affected queues.
func NewLog(limit uint64, onApply func(touched []queue.ID)) *Log {
	return &Log{
		onApply: onApply,
		limit:   limit,
		state:   queue.NewState(),
		batches: make(map[uint64][]byte),
	}
}

// Propose normally applies batch and calls done before returning. If the log is full, a publish waits until memory is freed. A dead letter
// from a transient queue is rejected instead: its original keeps using memory until the copy is stored, so waiting could deadlock.
func (l *Log) Propose(batch []byte, done func([]queue.Result, error)) {
	commands, err := queue.Decode(batch)
	if err != nil {
		done(nil, fmt.Errorf("transient queues: %w", err))
		return
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	p := proposal{batch, commands, done}
	switch {
	case !p.publishes():
	case p.moves():
		if !l.fits(stepParts+p.hops(), len(batch)) {
			p.refuse()
		}
	case len(l.waiting) > 0 || !l.fits(0, len(batch)):
		hops := p.hops()
		if hops == 0 {
			l.waiting = append(l.waiting, p)
			l.scheduleRecheck()
			return
		}
		if !l.fits(hops, len(batch)) {
			p.refuse()
		}
	}
	l.run(p)
	l.admit()
}

// admit applies waiting proposals while they fit in memory. The caller holds the proposing mutex.
func (l *Log) admit() {
	for len(l.waiting) > 0 && l.fits(0, len(l.waiting[0].batch)) {
		next := l.waiting[0]
		l.waiting = slices.Delete(l.waiting, 0, 1)
		l.run(next)
	}
	l.scheduleRecheck()
}

// scheduleRecheck sets a timer to retry the publishes that are waiting for memory. Freeing settled messages is throttled until l.rested,
// and is otherwise triggered only by a new proposal, which may never come. The caller holds the proposing mutex.
func (l *Log) scheduleRecheck() {
	l.mu.Lock()
	settled, rested := l.settled, l.rested
	l.mu.Unlock()
	if l.recheckScheduled || len(l.waiting) == 0 || settled == 0 {
		return
	}
	l.recheckScheduled = true
	time.AfterFunc(time.Until(rested), func() {
		l.proposing.Lock()
		defer l.proposing.Unlock()
		l.recheckScheduled = false
		l.admit()
	})
}

// run applies a proposal. The caller holds the proposing mutex.
func (l *Log) run(p proposal) {
	answers, touched := l.apply(p.batch, p.commands)
	l.onApply(touched)
	p.done(answers, nil)
}

// fits reports whether a batch fits within the memory limit plus headroom of steps*limit/stepParts. So that even a batch larger than the
// limit is accepted eventually, any batch fits while at most half the limit is in use.
func (l *Log) fits(steps uint8, size int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	most := l.limit + l.limit/stepParts*uint64(steps)
	if l.kept+uint64(size) > most {
		l.maybeSweep(uint64(size))
	}
	return l.kept+uint64(size) <= most || l.kept <= l.limit/2
}

func (p *proposal) publishes() bool {
	if len(p.commands) == 0 {
		return false
	}
	_, ok := p.commands[0].(queue.Publish)
	return ok
}

// moves reports whether all messages in the proposal are dead letters from this log's own queues.
func (p *proposal) moves() bool {
	c, ok := p.commands[0].(queue.Publish)
	return ok && !slices.ContainsFunc(c.Sections, func(s queue.Section) bool { return !s.Moves })
}

// hops returns how often the batch's messages have been dead-lettered, or 0 if they do not come from a transient queue. It reads only the
// first message, because the edge never mixes different counts in one batch.
func (p *proposal) hops() uint8 {
	m, err := queue.ReadMessage(p.batch, 0)
	if err != nil {
		return 0
	}
	return m.Hops
}

// refuse marks the publish batch as rejected. Applying it then stores no messages, but still uses up the batch's sequence number.
func (p *proposal) refuse() {
	c := p.commands[0].(queue.Publish)
	c.Refuse = true
	p.commands[0] = c
}

func (l *Log) apply(batch []byte, commands []queue.Command) ([]queue.Result, []queue.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index++
	returned := l.returned(commands)
	answers, touched := l.state.Apply(queue.Entry{Index: l.index, AppendedAt: l.Clock.Now(), Commands: commands})
	carried := queue.CarriedMessages(commands)
	l.live += carried
	l.settled += carried // assume that each message carried by a command leaves garbage: the original it replaces, or itself if skipped
	if carried > 0 || stored(commands, answers) {
		l.batches[l.index] = batch
		l.kept += uint64(len(batch)) + entryBytes
		l.moved += uint64(len(batch))
	}
	for i, c := range commands {
		l.count(c, answers[i])
	}
	l.settled += returned - min(l.returned(commands), returned) // if a requeue shortened a queue, the delivery limit removed messages, which Result.Count omits
	l.maybeSweep(0)
	if l.spiller != nil && l.filling() {
		l.spiller.signal()
	}
	return append([]queue.Result(nil), answers...), append([]queue.ID(nil), touched...)
}

// returned sums the lengths of the queues named by Requeue commands. A drop across Apply shows how many messages hit the delivery limit.
func (l *Log) returned(commands []queue.Command) (n uint64) {
	for _, c := range commands {
		if c, ok := c.(queue.Requeue); ok {
			if q := l.state.Queue(c.Queue); q != nil {
				n += q.Messages()
			}
		}
	}
	return n
}

// count updates the estimate of reclaimable data after a command.
func (l *Log) count(c queue.Command, a queue.Result) {
	switch c := c.(type) {
	case queue.Publish:
		if a.Status != queue.Applied || c.Refuse {
			return
		}
		for i := range c.Sections {
			l.live += uint64(c.Sections[i].Count) * uint64(len(c.Sections[i].Queues))
			for _, id := range c.Sections[i].Queues {
				if slices.Contains(a.Sealed, id) {
					l.settled += uint64(c.Sections[i].Count)
				}
			}
		}
		l.settled += uint64(len(a.Refused)) + a.Count // refused messages and duplicates (a.Count) take up memory in the batch, so count them for the next sweep
	case queue.Settle:
		l.settled += a.Count
		if c.Bytes != queue.UnknownBytes {
			l.moved += c.Bytes
		}
	case queue.Tx:
		l.settled += 1 + a.Count // Count omits the prepared messages that an abort frees; add 1, or a full log might never sweep them
	case queue.Purge, queue.DeadLettered, queue.CancelScheduled, queue.DropDeadLetters, queue.DropScheduled:
		l.settled += a.Count
	case queue.Forget:
		l.settled += a.Count + 1 // Count omits the deleted queue's dead letters; add 1, or a full log might never sweep them
	}
}

// stored reports whether a batch enqueued any messages.
func stored(commands []queue.Command, answers []queue.Result) bool {
	if len(commands) == 0 {
		return false
	}
	c, publish := commands[0].(queue.Publish)
	return publish && !c.Refuse && answers[0].Status == queue.Applied
}

// Message reads a message from memory, or from disk if it was spilled.
func (l *Log) Message(ref queue.Ref) (m queue.Message, fromDisk bool, err error) {
	l.mu.Lock()
	batch := l.batches[ref.Index]
	l.mu.Unlock()
	if ref.Index <= l.spilled.Load() && batch == nil && l.spiller != nil {
		m, err = l.spiller.read(ref)
		return m, true, err
	}
	if batch == nil {
		return m, false, fmt.Errorf("transient queues: no entry %d", ref.Index)
	}
	m, err = l.reader.Read(batch, ref.Ordinal)
	m.SetEntrySize(len(batch))
	return m, false, err
}

// Encoded reads an encoded message from memory, or from disk if the message was spilled.
func (l *Log) Encoded(ref queue.Ref) ([]byte, error) {
	l.mu.Lock()
	batch := l.batches[ref.Index]
	l.mu.Unlock()
	switch {
	case batch != nil:
		return queue.EncodedMessage(batch, ref.Ordinal)
	case ref.Index <= l.spilled.Load() && l.spiller != nil:
		return l.spiller.readEncoded(ref)
	}
	return nil, fmt.Errorf("transient queues: no entry %d", ref.Index)
}

// Resident returns the immutable batch of an entry, or nil if the batch is not in memory. Only an observer of the state may call it, because
// the log must already be locked.
func (l *Log) Resident(index uint64) []byte { return l.batches[index] }

// HasRoom reports whether a transaction may add a batch now. A transaction may exceed the memory limit by limit/stepParts. Without this
// headroom it could starve: it only retries, while publishes wait in line and take memory as soon as it is freed.
func (l *Log) HasRoom(bytes int) bool { return l.fits(1, bytes) }

// AppendTime fails, because the log has no segment files.
func (*Log) AppendTime(queue.Ref) (time.Time, error) { return time.Time{}, queuelog.ErrNoSegments }

// CommitIndex returns 0, because the log is not replicated.
func (*Log) CommitIndex(uint64) uint64 { return 0 }

// AwaitDecisionPause returns at once, because a backup pauses only replicated logs.
func (*Log) AwaitDecisionPause(context.Context) error { return nil }

// Locked calls f with the state locked, so that no batch is applied concurrently.
func (l *Log) Locked(f func(*queue.State)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(l.state)
}

// Leased always returns true, because no other node can lead these queues.
func (l *Log) Leased() bool { return true }

// Latency returns the log's commit latency. It is always 0, because batches are applied without replication or disk writes.
func (l *Log) Latency() time.Duration { return 0 }

// maybeSweep frees the memory of settled messages if there are enough of them to be worth the scan. The threshold is lower if adding a
// batch of the given size would exceed the memory limit. The caller holds mu.
func (l *Log) maybeSweep(more uint64) {
	much := l.kept >= sweepBytes && ((l.moved >= sweepBytes && l.moved >= l.kept/2) || l.settled > l.live/2)
	pressured := l.kept+more > l.limit && l.settled > 0
	if much || (pressured && (l.settled > l.live/8 || !time.Now().Before(l.rested))) {
		l.sweep()
	}
}

// sweep compacts each batch, keeping only unsettled messages and dead letters. Their Refs stay valid. The caller holds mu.
func (l *Log) sweep() {
	begin := time.Now()
	l.live, l.settled, l.moved, l.kept = 0, 0, 0, 0
	for id := range l.state.Queues() {
		q := l.state.Queue(id)
		l.live += q.Messages() + q.PendingDeadLetters() + q.Scheduled()
	}
	batches := make(map[uint64][]byte)
	l.state.LiveEntries(l.spilled.Load()+1, l.index, func(index uint64, ordinals []uint32) bool {
		batch := l.batches[index]
		if n, err := queue.MessageCount(batch); err != nil || n > len(ordinals) {
			batch = queue.CompactBatch(batch, ordinals)
		}
		batches[index] = batch
		l.kept += uint64(len(batch)) + entryBytes
		return true
	})
	l.batches = batches
	end := time.Now()
	l.rested = end.Add(sweepRest * end.Sub(begin))
}
