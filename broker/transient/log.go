// Package transient holds the queues that live on one node: non-durable and exclusive ones. They use the same state machine and
// engine as replicated queues, over a log that is a map of batches. As in RabbitMQ, they are lost when their node stops.
//
// Memory holds only live messages, including dead-lettered ones that have not reached their targets, and it is limited. When half
// of it is in use, a Spiller moves the oldest messages to disk. The limit is therefore reached only while the disk is slower than
// the publishers, full or failing. Publishes then wait in order until there is room.
//
// Dead-lettered messages from transient queues never wait, because they may themselves occupy the memory that they would wait
// for. If they do not fit, they are refused and stay in their source queue:
//
//   - A message that stays on this node frees as much memory as it takes, unless it goes to several queues. It is accepted up to
//     twice the limit.
//   - A message from another node is accepted up to the limit. If refused, it keeps using memory on its source node, which
//     eventually blocks the publishers there too.
//   - Both bounds rise by limit/stepParts for each time that the message has been dead-lettered. Otherwise, full nodes whose
//     queues dead-letter into each other would refuse each other forever. A message that uses this headroom either waits for a
//     consumer, or is dead-lettered again and gets more headroom.
package transient

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// sweepBytes is how many bytes must be appended or settled to justify another sweep, which frees settled messages.
const sweepBytes = 4 << 20

// sweepRest throttles sweeps that would free little memory. Under memory pressure, the pause before such a sweep is sweepRest
// times the duration of the previous sweep.
const sweepRest = 8

// stepParts sets the headroom above the memory limit: a dead letter gets one step of limit/stepParts for each hop it has made.
const stepParts = 16

// entryBytes is the approximate memory overhead per entry.
const entryBytes = 128

// Log is a group's log in memory. It implements leader.Log.
type Log struct {
	Clock leader.TimeSource // supplies entry timestamps; set it before the first proposal

	onApply func(touched []queue.ID)
	limit   uint64 // memory limit in bytes, above which publishes wait
	reader  queue.MessageReader

	spiller *Spiller      // nil: all messages stay in memory
	spilled atomic.Uint64 // entry index up to which all live messages are on disk; written under mu

	mu      sync.Mutex
	state   *queue.State
	batches map[uint64][]byte // by entry index
	index   uint64
	kept    uint64    // bytes in batches, including entryBytes for each
	moved   uint64    // bytes appended plus bytes settled since the last sweep; unknown sizes count as 0
	live    uint64    // messages queued at the last sweep, plus those appended since
	settled uint64    // messages settled since the last sweep
	rested  time.Time // before this time, sweeps that would free little memory are skipped

	proposing        sync.Mutex // keeps responses in proposal order; guards the fields below
	waiting          []proposal // publishes waiting for memory, in order; each edge has only a few in flight
	recheckScheduled bool       // a timer is set to retry the waiting publishes
}

// proposal is a decoded batch and its completion callback.
type proposal struct {
	batch    []byte
	commands []queue.Command
	done     func([]queue.Answer, error)
}

// NewLog returns an empty log that holds about limit bytes. onApply is called with the queues that each entry touched.
func NewLog(limit uint64, onApply func(touched []queue.ID)) *Log {
	return &Log{
		onApply: onApply,
		limit:   limit,
		state:   queue.NewState(),
		batches: make(map[uint64][]byte),
	}
}

// Propose normally applies batch and calls done before it returns. If the log is full, a publish waits until
// settlements free memory, but dead letters from in-memory queues are rejected instead.
func (l *Log) Propose(batch []byte, done func([]queue.Answer, error)) {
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

// scheduleRecheck sets a timer to retry the waiting publishes. A sweep that would free little memory is postponed, so without the timer
// they might never get that memory. The caller holds the proposing mutex.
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

// fits reports whether a batch fits within the memory limit plus headroom of steps*limit/stepParts. A batch of any size fits in a
// half-empty log, so that large batches do not starve.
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

// moves reports whether the proposal publishes only dead letters that come from this same log.
func (p *proposal) moves() bool {
	c, ok := p.commands[0].(queue.Publish)
	return ok && !slices.ContainsFunc(c.Sections, func(s queue.Section) bool { return !s.Moves })
}

// hops returns the hop count of a batch of dead letters from in-memory queues, and 0 for other batches. An edge gives
// all messages in a batch the same count.
func (p *proposal) hops() uint8 {
	m, err := queue.ReadMessage(p.batch, 0)
	if err != nil {
		return 0
	}
	return m.Hops
}

// refuse rewrites the publish so that it advances the client session but stores no messages.
func (p *proposal) refuse() {
	c := p.commands[0].(queue.Publish)
	c.Refuse = true
	p.commands[0] = c
}

func (l *Log) apply(batch []byte, commands []queue.Command) ([]queue.Answer, []queue.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index++
	returned := l.returned(commands)
	answers, touched := l.state.Apply(queue.Entry{Index: l.index, AppendedAt: l.Clock.Now(), Commands: commands})
	carried := queue.CarriedMessages(commands)
	l.live += carried
	l.settled += carried // assume each leaves garbage: it replaces an older copy or may not have been stored
	if carried > 0 || stored(commands, answers) {
		l.batches[l.index] = batch
		l.kept += uint64(len(batch)) + entryBytes
		l.moved += uint64(len(batch))
	}
	for i, c := range commands {
		l.count(c, answers[i])
	}
	l.settled += returned - min(l.returned(commands), returned) // add messages removed by the delivery limit, which Answer.Count omits
	l.maybeSweep(0)
	if l.spiller != nil && l.filling() {
		l.spiller.signal()
	}
	return append([]queue.Answer(nil), answers...), append([]queue.ID(nil), touched...)
}

// returned sums the current lengths of the queues named by Requeue commands.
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
func (l *Log) count(c queue.Command, a queue.Answer) {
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
		l.settled += uint64(len(a.Refused)) + a.Count // refused messages and duplicates (a.Count) can be reclaimed at once
	case queue.Settle:
		l.settled += a.Count
		if c.Bytes != queue.UnknownBytes {
			l.moved += c.Bytes
		}
	case queue.Tx:
		l.settled += 1 + a.Count // +1 for any prepared messages that an abort dropped, which Count omits
	case queue.Purge, queue.DeadLettered, queue.CancelScheduled, queue.DropDeadLetters, queue.DropScheduled:
		l.settled += a.Count
	case queue.Forget:
		l.settled += a.Count + 1 // +1 for its pending dead letters, which Count omits
	}
}

// stored reports whether a batch enqueued any messages.
func stored(commands []queue.Command, answers []queue.Answer) bool {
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
	return m, false, err
}

// Encoded reads the encoding of a message from memory, or from disk if it was spilled.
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

// HasRoom reports whether a transaction may add a batch now. Transactions retry instead of queuing for memory, so queued publishes could
// take all freed memory and starve them. They may therefore exceed the limit by limit/stepParts.
func (l *Log) HasRoom(bytes int) bool { return l.fits(1, bytes) }

// Locked calls f with the state locked, so that no batch is applied concurrently.
func (l *Log) Locked(f func(*queue.State)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(l.state)
}

// Leased always returns true, because no other node can lead these queues.
func (l *Log) Leased() bool { return true }

// Latency is 0: a batch is applied at once.
func (l *Log) Latency() time.Duration { return 0 }

// maybeSweep sweeps if enough memory can be reclaimed. The threshold is lower if the additional bytes would exceed the limit.
// The caller holds mu.
func (l *Log) maybeSweep(more uint64) {
	much := l.kept >= sweepBytes && ((l.moved >= sweepBytes && l.moved >= l.kept/2) || l.settled > l.live/2)
	pressured := l.kept+more > l.limit && l.settled > 0
	if much || (pressured && (l.settled > l.live/8 || !time.Now().Before(l.rested))) {
		l.sweep()
	}
}

// sweep compacts each batch to its unsettled messages and dead letters, keeping their Refs valid. The caller holds mu.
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
			batch = queue.Thin(batch, ordinals)
		}
		batches[index] = batch
		l.kept += uint64(len(batch)) + entryBytes
		return true
	})
	l.batches = batches
	end := time.Now()
	l.rested = end.Add(sweepRest * end.Sub(begin))
}
