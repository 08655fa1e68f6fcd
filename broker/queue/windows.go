package queue

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

// windows is a queue's state for deduplication by message ID. It exists once the queue has recorded an ID.
type windows struct {
	list    []*window // nonempty windows, sorted by exchange
	ids     uint64    // entries of all windows
	dropped uint64    // number of duplicates dropped since the queue was created
}

func (ws *windows) search(exchange uint64) (int, bool) {
	return slices.BinarySearchFunc(ws.list, exchange, func(w *window, exchange uint64) int { return cmp.Compare(w.exchange, exchange) })
}

// find returns the deduplication window for an exchange (0 for the queue's own), or nil. The receiver may be nil.
func (ws *windows) find(exchange uint64) *window {
	if ws == nil {
		return nil
	}
	if i, ok := ws.search(exchange); ok {
		return ws.list[i]
	}
	return nil
}

// configure applies settings to an existing deduplication window and returns it. It removes the window instead if the settings disable
// deduplication or take the ID from a different header, because IDs from different headers are unrelated.
func (ws *windows) configure(exchange uint64, settings Deduplication) *window {
	w := ws.find(exchange)
	if w == nil {
		return nil
	}
	if !settings.Enabled() || settings.Header != w.settings.Header {
		ws.remove(w)
		return nil
	}
	w.settings = settings
	return w
}

func (ws *windows) remove(w *window) {
	i, _ := ws.search(w.exchange)
	ws.list = slices.Delete(ws.list, i, i+1)
	ws.ids -= uint64(w.len())
}

// add records an ID. It evicts the window's oldest ID if the window is full or the group has reached MaxDeduplicationIDs. The last argument
// is the number of IDs in the group's other queues.
func (ws *windows) add(exchange uint64, settings Deduplication, id messageID, now int64, others uint64) {
	i, ok := ws.search(exchange)
	if !ok {
		ws.list = slices.Insert(ws.list, i, &window{exchange: exchange, settings: settings})
	}
	w := ws.list[i]
	if w.len() >= settings.Size || (w.len() >= guaranteedIDs && others+ws.ids >= MaxDeduplicationIDs) {
		w.removeOldest()
		ws.ids--
	}
	w.add(id, now)
	ws.ids++
}

// trim removes expired IDs and returns the count. Once the count reaches TrimLimit, it skips the remaining windows.
func (ws *windows) trim(now int64) (removed uint64) {
	for _, w := range ws.list {
		removed += w.trim(now)
		if removed >= TrimLimit {
			break
		}
	}
	if removed > 0 {
		ws.ids -= removed
		ws.list = slices.DeleteFunc(ws.list, func(w *window) bool { return w.len() == 0 })
	}
	return removed
}

// DeduplicationIDs returns the number of IDs in the queue's windows. Expired IDs count until they are removed.
func (q *Queue) DeduplicationIDs() uint64 {
	if q.windows == nil {
		return 0
	}
	return q.windows.ids
}

// Duplicates returns the number of messages dropped by the queue's deduplication windows.
func (q *Queue) Duplicates() uint64 {
	if q.windows == nil {
		return 0
	}
	return q.windows.dropped
}

// ExchangeWindows yields the serial number of each exchange that has a deduplication window in this queue.
func (q *Queue) ExchangeWindows() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		if q.windows == nil {
			return
		}
		for _, w := range q.windows.list {
			if w.exchange != 0 && !yield(w.exchange) {
				return
			}
		}
	}
}

// NeedsTrim reports whether TrimWindows would release enough memory to be worth a log entry.
func (q *Queue) NeedsTrim(now time.Time) bool {
	return q.windows != nil && slices.ContainsFunc(q.windows.list, func(w *window) bool { return w.worthTrimming(now.UnixNano()) })
}

// TrimWindows frees deduplication state without waiting for a publish. If Exchange is 0, it removes up to roughly TrimLimit expired IDs. A
// nonzero Exchange identifies a deleted exchange, whose whole window is removed. Answer.Count is the number of IDs removed.
type TrimWindows struct {
	Queue    ID
	Exchange uint64
}

func (TrimWindows) command() {}

// Level returns the lowest level that supports the command.
func (TrimWindows) Level() uint64 { return level.Third }

func (s *State) trimWindows(m moment, c TrimWindows) Answer {
	s.level = max(s.level, c.Level())
	return s.on(c.Queue, func(q *Queue) uint64 {
		before := q.DeduplicationIDs()
		if c.Exchange != 0 {
			q.windows.configure(c.Exchange, Deduplication{})
		} else if q.windows != nil {
			q.windows.trim(m.at)
		}
		return before - q.DeduplicationIDs()
	})
}

// parts encodes the windows as immutable byte slices. They form the end of a queue's snapshot. The receiver may be nil.
//
//	dropped duplicates uv, windows uv, each as in window.appendParts
func (ws *windows) parts() [][]byte {
	if ws == nil {
		return nil
	}
	parts := [][]byte{binary.AppendUvarint(binary.AppendUvarint(nil, ws.dropped), uint64(len(ws.list)))}
	for _, w := range ws.list {
		parts = w.appendParts(parts)
	}
	return parts
}

// restore decodes the output of windows.parts. The receiver may be nil.
func (ws *windows) restore(r *reader) error {
	if ws == nil {
		return nil
	}
	ws.dropped = r.Uvarint()
	for i := range r.Count(entryBytes) {
		w := r.window()
		if r.Failed() || (i > 0 && w.exchange <= ws.list[i-1].exchange) {
			return malformed("deduplication window")
		}
		ws.list, ws.ids = append(ws.list, w), ws.ids+uint64(w.len())
	}
	return nil
}
