package schedule

import (
	"math"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/store"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	// A release batch is full when it reaches one of these limits. An engine has at most one batch in flight.
	releaseMessages = 2048
	releaseBytes    = 2 << 20
	releaseReadTime = 100 * time.Millisecond
	// releasePause is the delay after a partial batch. It lets due messages accumulate, since each batch costs an fsync on every replica.
	releasePause = 20 * time.Millisecond
	// dueRecheck is the longest wait before a due time is checked again. The recheck detects system clock changes, which timers ignore.
	dueRecheck = 30 * time.Second
)

// Releaser appends scheduled messages to their queues when they are due. It needs no per-queue runtime state. The state machine validates
// every release, so a Releaser can run while a new leader is still taking over.
type Releaser struct {
	loop     *loop.Loop
	log      store.Log
	store    *store.Reader
	now      func() time.Time // the cluster time
	stats    *stats.Releases
	restores restoreHolds

	timers map[queue.ID]*dueTimer // one for each queue with scheduled messages
	due    []queue.ID             // queues whose timers have fired, served round robin
	busy   bool                   // a batch is in flight, or the pause after it is not over
	pause  loop.Timer
}

// NewReleaser returns the Releaser of an engine. A restore holds back a queue's due messages. If the restore makes no progress for
// RestorePatience, the Releaser stops waiting and calls wake for that queue.
func NewReleaser(l *loop.Loop, log store.Log, reader *store.Reader, now func() time.Time, counts *stats.Releases, wake func(queue.ID)) *Releaser {
	return &Releaser{loop: l, log: log, store: reader, now: now, stats: counts, restores: restoreHolds{loop: l, wake: wake}}
}

type dueTimer struct {
	loop.Timer
	fired bool // the queue is in Releaser.due, or returns there to read a message again
}

// Watch sets the timer for a queue's next due time. The caller holds the state's lock.
func (r *Releaser) Watch(sq *queue.Queue) {
	held := r.restores.watch(sq)
	if held || sq.LastScheduled() == 0 {
		return
	}
	id := sq.ID()
	t := r.timers[id]
	due, ok := sq.NextDue()
	switch {
	case !ok, t != nil && t.fired:
		return // nothing is scheduled, or the queue is already in r.due; a leftover timer is removed when it fires
	case t == nil:
		t = new(dueTimer)
		t.Do = func() { t.fired, r.due = true, append(r.due, id) }
		xmaps.Put(&r.timers, id, t)
	}
	now := r.now()
	wait := time.Duration(0)
	if due > dueBy(sq, now) {
		wait = min(time.UnixMilli(due).Sub(now), dueRecheck)
	}
	r.loop.At(&t.Timer, time.Now().Add(wait))
}

// dueBy returns the cutoff for releasing scheduled messages, normally the current time. For the hidden queue of a delayed message exchange
// there is no cutoff, because that queue delays messages itself, using their due times. Such a queue has scheduled messages only if they
// arrived before it was configured.
func dueBy(sq *queue.Queue, now time.Time) int64 {
	if sq.Settings().Delays != "" {
		return math.MaxInt64
	}
	return now.UnixMilli()
}

// ReleaseDue starts the next batch. Another goroutine reads the messages, because they are usually on disk.
func (r *Releaser) ReleaseDue() {
	if len(r.due) == 0 || r.busy {
		return
	}
	r.busy = true
	due := r.due // safe to share: the engine only appends to r.due during the batch
	stalled := r.restores.stalled
	r.loop.Go(func() {
		b := releaseBatch{log: r.log, now: r.now, stalled: stalled, readUntil: time.Now().Add(releaseReadTime)}
		done := func(answers []queue.Result, err error) { r.loop.Post(func() { r.released(&b, answers, err) }) }
		if b.fill(due); len(b.commands) == 0 {
			done(nil, nil)
			return
		}
		r.log.Propose(queue.EncodeMixed(b.messages.SealCarried(), b.commands...), done)
	})
}

// released handles a completed batch. Each of the batch's queues waits for its next due time, or moves to the back of r.due.
func (r *Releaser) released(b *releaseBatch, answers []queue.Result, err error) {
	if err != nil {
		r.loop.Fail(err)
		return
	}
	for i, a := range answers {
		r.stats.Count(b.dues[i][:a.Count], r.now().UnixMilli())
	}
	served := r.due[:b.queues]
	r.due = r.due[b.queues:]
	r.log.Locked(func(s *queue.State) {
		for _, id := range served {
			if err := b.unreadable[id]; err != nil {
				r.store.Report(err, "queue", id)
				r.loop.At(&r.timers[id].Timer, time.Now().Add(store.ReadRetry))
				continue
			}
			delete(r.timers, id)
			if sq := s.Queue(id); sq != nil {
				r.Watch(sq)
			}
		}
	})
	r.busy = !b.full && len(answers) > 0
	if r.busy {
		r.pause.Do = func() { r.busy = false }
		r.loop.At(&r.pause, time.Now().Add(releasePause))
	}
}

// releaseBatch is one log entry that releases messages of several queues.
type releaseBatch struct {
	log       store.Log
	now       func() time.Time
	stalled   stalledRestores
	readUntil time.Time

	messages queue.Builder
	commands []queue.Command
	dues     [][]int64 // the due times of each command's messages
	queues   int       // number of queues processed so far
	full     bool

	unreadable map[queue.ID]error // the queues whose next due message cannot be read
}

func (b *releaseBatch) fill(queues []queue.ID) {
	for ; b.queues < len(queues) && !b.full; b.queues++ {
		b.add(queues[b.queues])
	}
}

// add copies a queue's due messages into the batch, in order, until the batch is full.
func (b *releaseBatch) add(id queue.ID) {
	var items []queue.ScheduledItem
	keepDue := false
	source := Source{Log: b.log, Queue: id}
	source.withQueue(func(sq *queue.Queue) {
		if !b.stalled.holds(id, PartlyLoaded(sq)) {
			items = sq.EarliestScheduled(queue.ScheduleKey{}, dueBy(sq, b.now()), releaseMessages-b.messages.Len())
			keepDue = sq.Settings().Delays != ""
		}
	})
	copies := queue.Copies{Queue: id, Section: uint32(len(b.commands))}
	var dues []int64
	for _, it := range items {
		m, ok, err := source.Read(it)
		if err != nil {
			xmaps.Put(&b.unreadable, id, err)
			break
		}
		if !ok {
			continue
		}
		if !keepDue {
			m.Extensions, m.TTL = m.Extensions.WithoutDue(), ttlAtRelease(&m, b.now())
		}
		b.messages.Add([]queue.ID{id}, &m)
		copies.Numbers, dues = append(copies.Numbers, it.Number), append(dues, it.Due)
		b.full = b.messages.Len() >= releaseMessages || b.messages.Bytes() >= releaseBytes || time.Now().After(b.readUntil)
		if b.full {
			break
		}
	}
	if len(dues) > 0 {
		b.commands, b.dues = append(b.commands, queue.Release{Copies: copies}), append(b.dues, dues)
	}
}

// ttlAtRelease returns the TTL for the released copy of m. A TTL starts at the release, so it is shortened if the message would outlive
// its AMQP 1.0 absolute expiry time, which JMS calls JMSExpiration.
func ttlAtRelease(m *queue.Message, now time.Time) time.Duration {
	expiry, ok := message.AbsoluteExpiry(m)
	if !ok || expiry > queue.MaxDue {
		return m.TTL
	}
	left := max(time.UnixMilli(expiry).Sub(now), queue.ElapsedTTL)
	if m.TTL < 0 || left == queue.ElapsedTTL {
		return left
	}
	return min(m.TTL, left)
}
