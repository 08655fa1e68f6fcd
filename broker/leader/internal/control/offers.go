package control

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// maxPresettleBytes is the size of the largest publish batch that is presettled. Adding the commands copies the batch.
const maxPresettleBytes = 128 << 10

// An Offer says that a no-ack consumer waits for the next messages of a queue, and how much credit it has.
type Offer struct {
	First uint64 // the queue's next sequence number when the offer was opened

	last     atomic.Uint64 // the highest sequence number that the consumer has credit for
	bytes    atomic.Int64  // the consumer's byte credit
	inFlight atomic.Int64  // the size of the batches that use the offer and have no result yet
	failed   atomic.Bool   // one of those batches has an unknown outcome
}

// SetCredit replaces the limits of the offer.
func (o *Offer) SetCredit(last uint64, bytes int64) {
	o.last.Store(last)
	o.bytes.Store(bytes)
}

// Pending reports whether the log may still apply an entry that uses the offer.
func (o *Offer) Pending() bool { return o.inFlight.Load() > 0 || o.failed.Load() }

// Offers adds queue.Presettle commands to the publish batches for queues with an open Offer. Any goroutine may call Propose. Only the
// engine's goroutine may call the other methods.
type Offers struct {
	Log  Proposer
	Term uint64

	count atomic.Int64 // len(open)
	mu    sync.RWMutex // read-locked while an entry that uses an offer is proposed
	open  map[queue.ID]*Offer
}

// Get returns the open offer of a queue, or nil.
func (s *Offers) Get(id queue.ID) *Offer { return s.open[id] }

// Open adds an offer.
func (s *Offers) Open(id queue.ID, o *Offer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	xmaps.Put(&s.open, id, o)
	s.count.Store(int64(len(s.open)))
}

// Close removes a queue's offer. All entries that use it precede any entry that is proposed afterward.
func (s *Offers) Close(id queue.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, id)
	s.count.Store(int64(len(s.open)))
}

// CloseAll removes all offers. An engine that ends must call it, or a late publish could presettle messages without the knowledge of the
// next engine.
func (s *Offers) CloseAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = nil
	s.count.Store(0)
}

// Propose passes a batch to the log. done gets only the results of the batch's own commands.
func (s *Offers) Propose(batch []byte, done func([]queue.Result, error)) {
	if s.count.Load() == 0 || len(batch) > maxPresettleBytes || !s.presettle(batch, done) {
		s.Log.Propose(batch, done)
	}
}

// presettle proposes batch with its Presettle commands. It does nothing and returns false if no offer applies.
func (s *Offers) presettle(batch []byte, done func([]queue.Result, error)) bool {
	sections := sectionsOf(batch)
	if !s.mu.TryRLock() { // never wait: the caller may be a callback of a Propose that holds the lock
		return false
	}
	defer s.mu.RUnlock()
	size := int64(len(batch))
	var commands []queue.Presettle
	var used []*Offer
	for i := range sections {
		for _, id := range sections[i].Queues {
			if o := s.open[id]; o != nil && o.inFlight.Load()+size <= o.bytes.Load() && !slices.Contains(used, o) {
				used = append(used, o)
				within := queue.Range{First: o.First, Last: o.last.Load()}
				commands = append(commands, queue.Presettle{Queue: id, Within: within, Term: s.Term, Bytes: uint64(max(o.bytes.Load(), 0))})
			}
		}
	}
	if len(used) == 0 {
		return false
	}
	joined := queue.WithPresettle(batch, commands)
	if joined == nil {
		return false
	}
	for _, o := range used {
		o.inFlight.Add(size)
	}
	s.Log.Propose(joined, func(answers []queue.Result, err error) {
		for _, o := range used {
			if err != nil {
				o.failed.Store(true)
			}
			o.inFlight.Add(-size)
		}
		done(answers[min(len(used), len(answers)):], err)
	})
	return true
}

// sectionsOf returns the sections that a batch publishes. A malformed batch has none, and the log reports its error.
func sectionsOf(batch []byte) []queue.Section {
	commands, err := queue.Decode(batch)
	if err != nil || len(commands) == 0 {
		return nil
	}
	publish, _ := commands[len(commands)-1].(queue.Publish)
	return publish.Sections
}
