package mqttstate

import (
	"iter"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// PendingWill is a due will message whose publication is not yet confirmed. It is immutable.
type PendingWill struct {
	Key
	ID          uint64 // sequence number, assigned when the will message becomes due
	User        string
	Will        *Will
	NotRetained bool // set if a limit prevented retaining the message despite its retain flag
}

func (c *change) dropWill(s *Session) {
	c.modify(s, func() { s.Will = nil })
}

// releaseWill queues the session's will message, if any, for publishing. A will with the retain flag is stored as retained right away. If
// that waited for the publish, the will could overwrite a newer retained message that the client sent after reconnecting.
func (c *change) releaseWill(s *Session) {
	if s.Will == nil {
		return
	}
	if c.willProducer == (queue.ProducerID{}) {
		c.willProducer = c.newProducer()
	}
	w := &PendingWill{Key: s.Key, ID: c.nextSerial(), User: s.User, Will: s.Will}
	if w.Will.Retain {
		w.NotRetained = !c.retainWill(s.VHost, w.Will.Message)
	}
	c.dropWill(s)
	c.addWill(w)
}

func (p WillsPublished) apply(c *change) (Result, error) {
	for _, id := range p.IDs {
		c.removeWill(id)
	}
	return Result{}, nil
}

func (s *State) addWill(w *PendingWill) {
	s.wills.ReplaceOrInsert(w)
	s.pendingWills[w.Key]++
	s.addWillBytes(w.VHost, w.Will.Size())
}

func (s *State) removeWill(id uint64) {
	w, ok := s.wills.Delete(&PendingWill{ID: id})
	if !ok {
		return
	}
	s.addWillBytes(w.VHost, -w.Will.Size())
	xmaps.Add(&s.pendingWills, w.Key, -1)
}

// HasPendingWill reports whether a will message of the client is due but not yet confirmed as published.
func (s *State) HasPendingWill(k Key) bool { return s.pendingWills[k] > 0 }

// PendingWills yields the pending will messages in ID order, starting at the given ID.
func (s *State) PendingWills(from uint64) iter.Seq[*PendingWill] {
	return func(yield func(*PendingWill) bool) { s.wills.AscendGreaterOrEqual(&PendingWill{ID: from}, yield) }
}

// WillStamp returns the deduplication stamp for publishing a will. With it, each queue stores the will once even if it is republished.
func (s *State) WillStamp(w *PendingWill) queue.Stamp {
	stamp := queue.Stamp{Producer: s.willProducer, Number: w.ID, Floor: w.ID}
	if oldest, ok := s.wills.Min(); ok {
		stamp.Floor = min(w.ID, oldest.ID)
	}
	return stamp
}
