package stream

import (
	"runtime"
	"testing"

	"github.com/warrenmq/warren/internal/stream/frame"
)

// A restarted application numbers its messages from the queried ID on. If that ID were stale, they would be confirmed as duplicates.
func TestB8TheSequenceIncludesTheEntriesOfALostConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		lost := r.publisher("ref")
		r.streams.update(func() { r.streams.hold = true })
		lost.publish(entry(1, "1"), entry(2, "2"))
		lost.Close()
		c := r.connect()
		c.expectCode(&frame.QueryPublisherSequence{Reference: "other", Stream: "s"}, frame.OK)
		c.send(&frame.QueryPublisherSequence{Reference: "ref", Stream: "s"})
		c.expectNothing()
		r.streams.commit()
		c.expect(&frame.QueryPublisherSequenceResponse{Code: frame.OK, Sequence: 2})
	})
}

func TestB8TheSequenceIsUnavailableWhileEntriesHaveNoOutcome(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("ref")
		r.streams.update(func() { r.streams.hold = true })
		c.publish(entry(1, "1"), entry(2, "2"))
		c.expectCode(&frame.QueryPublisherSequence{Reference: "ref", Stream: "s"}, frame.Unavailable)
		c.expectCode(new(frame.DeletePublisher), frame.OK)
		r.streams.commit(1)
		c.send(&frame.QueryPublisherSequence{Reference: "ref", Stream: "s"})
		c.expect(&frame.QueryPublisherSequenceResponse{Code: frame.OK, Sequence: 1})
	})
}

// A node may still have frames of a lost connection to read when the client declares its publisher again.
func TestAPublisherFromBeforeAFenceStoresNothing(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		old := r.publisher("ref")
		c := r.connect()
		c.expectCode(&frame.DeclarePublisher{Reference: "ref", Stream: "s"}, frame.OK)
		old.publish(entry(1, "1"))
		old.expect(&frame.MetadataUpdate{Code: frame.Unavailable, Stream: "s"})
		r.expectLog(`error="the stream refused the entry, usually because another publisher has declared the same reference`)
		c.send(&frame.QueryPublisherSequence{Reference: "ref", Stream: "s"})
		c.expect(&frame.QueryPublisherSequenceResponse{Code: frame.OK})
	})
}

func TestADeclarationFailsUntilAnOutdatedQueryIsRepeated(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		old, c := r.publisher("ref"), r.connect()
		query, declare := &frame.QueryPublisherSequence{Reference: "ref", Stream: "s"}, &frame.DeclarePublisher{Reference: "ref", Stream: "s"}
		c.expectCode(query, frame.OK)
		old.publish(entry(1, "1"))
		old.expectConfirms(1)
		c.expectCode(declare, frame.Unavailable)
		c.expectCode(declare, frame.Unavailable)
		c.expectCode(query, frame.OK)
		c.expectCode(declare, frame.OK)

		// The connection's own entries do not make a query outdated.
		c.expectCode(query, frame.OK)
		c.publish(entry(2, "2"))
		c.expectConfirms(2)
		c.expectCode(new(frame.DeletePublisher), frame.OK)
		c.expectCode(declare, frame.OK)
	})
}

func TestIdlePublishersDoNotKeepTheirFilterValues(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect("s")
		e := entry(1, "m")
		e.Filter, e.HasFilter = make([]byte, frame.MaxString), true
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		for id := range uint8(255) {
			c.expectCode(&frame.DeclarePublisher{Publisher: id, Stream: "s"}, frame.OK)
			m := frame.Publish{Version: 2, Publisher: id}
			m.Add(&e)
			c.send(&m)
			c.expectConfirms(1)
		}
		r.streams.update(func() { clear(r.streams.logs) })
		runtime.GC()
		runtime.ReadMemStats(&after)
		if held := int64(after.HeapAlloc) - int64(before.HeapAlloc); held > 4<<20 {
			t.Errorf("255 idle publishers hold %d bytes", held)
		}
	})
}
