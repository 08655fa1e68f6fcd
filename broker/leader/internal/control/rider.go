package control

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// maxJoinBytes is the size of the largest publish batch that shares an entry with commands. Joining copies the batch.
const maxJoinBytes = 64 << 10

// Rider holds one control entry until a publish takes it to the log, so that both share a commit. Any goroutine may call Publish. Only
// the engine's goroutine may call the other methods.
//
// From level 4, a small publish shares the entry itself (queue.JoinPublish). Otherwise the two are proposed back to back.
type Rider struct {
	sawPublish atomic.Bool
	mayJoin    atomic.Bool
	offered    atomic.Bool // whether commands is set; it lets a callback of the log publish while mu is held

	lastPublish atomic.Int64 // when Publish was last called, in Unix nanoseconds
	publishGap  atomic.Int64 // the nanoseconds between the last two calls

	mu       sync.Mutex // held while the entry is proposed, so that the engine's next entry cannot overtake it
	commands []byte     // nil if no entry waits
	done     func([]queue.Result, error)
}

// AllowJoining records that all replicas can decode the result of queue.JoinPublish.
func (r *Rider) AllowJoining() { r.mayJoin.Store(true) }

// SawPublish reports whether Publish was called since the last Propose.
func (r *Rider) SawPublish() bool { return r.sawPublish.Load() }

// PublishGap returns the time between the last two calls of Publish. It is only a hint, because concurrent calls or a step of the wall
// clock can distort it. It is very long after the first call.
func (r *Rider) PublishGap() time.Duration { return time.Duration(r.publishGap.Load()) }

// Propose holds an entry until the next Publish or Flush. No other entry may be waiting.
func (r *Rider) Propose(commands []byte, done func([]queue.Result, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.commands != nil {
		panic("leader: two control entries are waiting for a publish")
	}
	r.commands, r.done = commands, done
	r.offered.Store(true)
	r.sawPublish.Store(false)
}

// Waiting reports whether an entry has yet to be proposed.
func (r *Rider) Waiting() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.commands != nil
}

// Flush proposes the waiting entry, if there is one.
func (r *Rider) Flush(log Proposer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if commands, done := r.take(); commands != nil {
		log.Propose(commands, done)
	}
}

// Discard drops the waiting entry. An engine that ends must call it, or a late publish could commit the entry without the knowledge of
// the next engine.
func (r *Rider) Discard() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.take()
}

func (r *Rider) take() (commands []byte, done func([]queue.Result, error)) {
	commands, done = r.commands, r.done
	r.commands, r.done = nil, nil
	r.offered.Store(false)
	return commands, done
}

// Publish proposes a publish batch, together with the waiting entry if there is one.
func (r *Rider) Publish(log Proposer, batch []byte, done func([]queue.Result, error)) {
	now := time.Now().UnixNano()
	previous := r.lastPublish.Swap(now)
	r.publishGap.Store(now - previous)
	r.sawPublish.Store(true)
	if !r.offered.Load() || !r.proposeBoth(log, batch, done) {
		log.Propose(batch, done)
	}
}

// proposeBoth proposes the waiting entry and a publish batch. It does nothing and returns false if no entry waits.
func (r *Rider) proposeBoth(log Proposer, batch []byte, published func([]queue.Result, error)) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	commands, done := r.take()
	if commands == nil {
		return false
	}
	var joined []byte
	if r.mayJoin.Load() && len(batch) <= maxJoinBytes {
		joined = queue.JoinPublish(commands, batch)
	}
	if joined == nil { // Raft usually stores two consecutive proposals with one sync
		log.Propose(commands, done)
		log.Propose(batch, published)
		return true
	}
	log.Propose(joined, func(answers []queue.Result, err error) {
		last := max(len(answers)-1, 0)
		done(answers[:last], err)
		published(answers[last:], err)
	})
	return true
}
