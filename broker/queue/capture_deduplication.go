package queue

import (
	"iter"
	"slices"
)

// WindowEntryBytes is the size of one ID in WindowPart.Entries.
const WindowEntryBytes = entryBytes

// WindowPart holds consecutive IDs of a deduplication window.
type WindowPart struct {
	Exchange uint64 // the serial number of the window's exchange, or 0 for the queue's own window
	Settings Deduplication
	Entries  []byte // oldest first; immutable
}

// StoredStamp is the deduplication stamp of a message that a queue has stored.
type StoredStamp struct {
	Producer ProducerID
	Number   uint64
}

// capturedDeduplication is a queue's deduplication state at the time of a Capture.
type capturedDeduplication struct {
	windows []WindowPart
	stamps  []StoredStamp
}

// captureDeduplication captures the deduplication state. Window entries are shared with the queue, not copied.
func (q *Queue) captureDeduplication() (c capturedDeduplication) {
	if q.windows != nil && !q.unconfigured() { // a queue without settings records IDs only in case deduplication turns out to be enabled, so skip those
		for _, w := range q.windows.list {
			c.windows = slices.AppendSeq(c.windows, w.newestFirst())
		}
	}
	if q.producers != nil {
		c.stamps = make([]StoredStamp, 0, q.producers.numbers)
		for e := q.producers.order.Front(); e != nil; e = e.Next() {
			p := e.Value.(*producer)
			for _, n := range p.numbers {
				c.stamps = append(c.stamps, StoredStamp{p.id, n})
			}
		}
	}
	return c
}

func (w *window) newestFirst() iter.Seq[WindowPart] {
	return func(yield func(WindowPart) bool) {
		for i, block := range slices.Backward(w.blocks) {
			if i == 0 {
				block = block[int(w.first-w.base)*entryBytes:]
			}
			if !yield(WindowPart{w.exchange, w.settings, block}) {
				return
			}
		}
	}
}

// Windows returns all deduplication windows, split into parts. Each window's parts are ordered newest first.
func (c *Capture) Windows() []WindowPart { return c.deduplication.windows }

// Stamps returns the deduplication stamps of stored messages that may still be resent.
func (c *Capture) Stamps() []StoredStamp { return c.deduplication.stamps }
