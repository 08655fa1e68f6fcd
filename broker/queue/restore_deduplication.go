package queue

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// RestoreDeduplication loads part of a queue's deduplication state from a backup. It continues a Restore, returns the same statuses, and
// counts as one message in RestoreProgress. It must be sent after the backup's messages. Otherwise an interrupted restore could leave an ID
// without its message, and the queue would drop a publisher's retry of that missing message as a duplicate.
type RestoreDeduplication struct {
	Queue        ID
	Backup, From uint64
	Window       WindowPart // IDs to insert at the oldest end of the queue's window; may be empty
	Stamps       []StoredStamp
}

func (RestoreDeduplication) command() {}

// Level returns the lowest level that supports the command.
func (RestoreDeduplication) Level() uint64 { return level.Fourth }

// SealDeduplication returns a batch that restores part of the queue's deduplication state. Call Seal first for any added messages.
func (b *RestoreBuilder) SealDeduplication(window WindowPart, stamps []StoredStamp) []byte {
	c := RestoreDeduplication{Queue: b.command.Queue, Backup: b.command.Backup, From: b.command.From, Window: window, Stamps: stamps}
	b.command.From++
	return EncodeCommands(c)
}

func (s *State) restoreDeduplication(m moment, c RestoreDeduplication) Answer {
	s.level = max(s.level, c.Level())
	q := s.queues[c.Queue]
	if q == nil || q.sealed {
		return Answer{Status: NoQueue}
	}
	p := q.RestoreProgress()
	switch {
	case p.Backup == c.Backup && c.From < p.Messages:
		return Answer{Status: Repeated}
	case p.Backup != c.Backup || c.From > p.Messages || p.Complete:
		return Answer{Status: Gap}
	}
	return s.on(c.Queue, func(q *Queue) uint64 {
		p.Messages++
		q.restored = &p
		q.loadWindow(m, &c.Window)
		q.loadStamps(m, c.Stamps)
		s.touch(q)
		return 0
	})
}

// loadWindow adds restored IDs to the deduplication window. If they do not all fit, it keeps the newest. Restored IDs never displace the
// IDs of messages published during the restore.
func (q *Queue) loadWindow(m moment, part *WindowPart) {
	if len(part.Entries) == 0 {
		return
	}
	w := q.windows.find(part.Exchange)
	if w == nil {
		w = &window{exchange: part.Exchange, settings: part.Settings}
	} else if w.settings.Header != part.Settings.Header { // a policy now takes IDs from a different header, so the restored IDs are not comparable
		return
	}
	have := int(w.len())
	inGroup := max(MaxDeduplicationIDs-int(m.totals.DeduplicationIDs+q.DeduplicationIDs()), guaranteedIDs-have)
	n := min(len(part.Entries)/entryBytes, int(w.settings.Size)-have, inGroup)
	if n <= 0 {
		return
	}
	if q.windows == nil {
		q.windows = new(windows)
	}
	if i, ok := q.windows.search(w.exchange); !ok {
		q.windows.list = slices.Insert(q.windows.list, i, w)
	}
	w.prepend(part.Entries[len(part.Entries)-n*entryBytes:])
	q.windows.ids += uint64(n)
}

func (q *Queue) loadStamps(m moment, stamps []StoredStamp) {
	for _, stored := range stamps {
		if q.producers == nil {
			q.producers = newProducers()
		}
		stamp := Stamp{Producer: stored.Producer, Number: stored.Number}
		known := q.producers.observe(&stamp, m.at)
		if !known {
			q.producers.record(&stamp)
		}
	}
}

// append encodes the fields that follow the queue ID in a control batch:
//
//	backup u64, from u64, entries u32, [exchange u64, settings, the entries], stamps u32, each: producer, number u64
func (c RestoreDeduplication) append(dst []byte) []byte {
	le, w := binary.LittleEndian, &c.Window
	dst = le.AppendUint32(le.AppendUint64(le.AppendUint64(dst, c.Backup), c.From), uint32(len(w.Entries)/entryBytes))
	if len(w.Entries) > 0 {
		dst = append(w.Settings.append(le.AppendUint64(dst, w.Exchange)), w.Entries...)
	}
	dst = le.AppendUint32(dst, uint32(len(c.Stamps)))
	for _, s := range c.Stamps {
		dst = le.AppendUint64(append(dst, s.Producer[:]...), s.Number)
	}
	return dst
}

func (r *reader) restoreDeduplication(q ID) RestoreDeduplication {
	const producerBytes = uint64(len(ProducerID{}))
	c := RestoreDeduplication{Queue: q, Backup: r.Uint64(), From: r.Uint64()}
	entries := uint64(r.Uint32())
	if entries > 0 {
		c.Window = WindowPart{r.Uint64(), r.deduplication(), slices.Clone(r.Take(entries * uint64(entryBytes)))}
	}
	c.Stamps = make([]StoredStamp, r.Count32(int(producerBytes)+8))
	for i := range c.Stamps {
		copy(c.Stamps[i].Producer[:], r.Take(producerBytes))
		c.Stamps[i].Number = r.Uint64()
	}
	if c.Backup == 0 {
		r.Fail()
	}
	return c
}
