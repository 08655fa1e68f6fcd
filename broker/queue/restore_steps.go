package queue

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// StreamCopy turns a Restore into one step of copying a stream from another broker, which may still be appending to it. It requires level 4.
//
// Restore.Backup identifies the copy. The step covers the source's offsets from Restore.From up to, but not including, Restore.Next - 1.
// Each step is atomic, the next one may follow at any time, and the stream accepts publishes in between. Only MarkCopy says whether more
// steps are expected. Messages keep their offsets until the stream has a message from elsewhere. From then on, they get later offsets, and
// Offsets and Publishers are ignored, because they could make consumers skip messages or drop a publisher's new ones.
type StreamCopy struct {
	// The source's stored offsets and publishing IDs that changed during the step. They replace the stream's values, except for the ID of
	// a publisher that has been declared on this stream.
	Offsets, Publishers []NamedValue
}

// NewCopyBuilder returns a builder for one step of a copy. SealCopy completes it.
func NewCopyBuilder(stream ID, copyID, from, nextSeq uint64) (*RestoreBuilder, error) {
	if nextSeq == 0 || from >= nextSeq-1 {
		return nil, fmt.Errorf("%w: a copy from offset %d with next sequence number %d", ErrMalformed, from, nextSeq)
	}
	return NewRestoreBuilder(Restore{Queue: stream, Backup: copyID, From: from, Next: nextSeq})
}

// SealCopy returns the step's only batch.
func (b *RestoreBuilder) SealCopy(c StreamCopy) ([]byte, error) {
	b.command.Copy = &c
	if !b.command.validCopy() {
		return nil, fmt.Errorf("%w: a copy needs ascending offsets within its range, and valid names", ErrMalformed)
	}
	return b.Seal(true), nil
}

func (c *Restore) validCopy() bool {
	valid, next := c.Next > 0 && c.From < c.Next-1, c.From+1
	for _, s := range c.Spans {
		valid = valid && s.Seq >= next && s.Due == 0 && s.Reason == 0
		next = s.Seq + uint64(s.Count)
	}
	return valid && next <= c.Next && !slices.ContainsFunc(c.Copy.Offsets, invalidName) && !slices.ContainsFunc(c.Copy.Publishers, invalidName)
}

func invalidName(v NamedValue) bool { return !tracking.ValidName(v.Name) }

func (s *State) copyStream(m moment, q *Queue, c *Restore) Result {
	p := q.restoreRecord()
	if !q.settings.Stream || p.InProgress() {
		return Result{Status: Stale}
	}
	if p.Backup != c.Backup {
		p = newCopyRecord(c.Backup)
	}
	n, ok := c.count()
	switch {
	case ok && c.Next-1 <= p.Messages:
		return Result{Status: Repeated}
	case !ok || c.From != p.Messages:
		return Result{Status: Gap}
	}
	p.Messages, p.Copied, p.Numbered = c.Next-1, p.Copied+n, p.Numbered && q.next == c.From+1
	if n > 0 {
		p.CopiedAt = m.at
	}
	return s.on(c.Queue, func(q *Queue) uint64 {
		q.restored = &p
		s.loadRestored(m, q, c, n)
		if p.Numbered {
			q.next = max(q.next, c.Next)
			q.copyTracking(c.Copy)
		}
		s.touch(q)
		return n
	})
}

func (q *Queue) copyTracking(c *StreamCopy) {
	for _, offset := range c.Offsets {
		q.needStream().offsetsChanged = q.changed
		if !q.needStream().offsets.Store(offset) {
			q.restored.DroppedOffsets++
		}
	}
	for _, publisher := range c.Publishers {
		q.importSequence(publisher)
	}
}

// RestoreDeduplication loads part of a queue's deduplication state from a backup. It continues a Restore, returns the same statuses, and
// counts as one message in RestoreProgress. It must be sent after the backup's messages. Otherwise an interrupted restore could leave an ID
// without its message, and the queue would drop a publisher's retry of that missing message as a duplicate.
type RestoreDeduplication struct {
	Queue        ID
	Backup, From uint64
	Window       WindowPart // IDs to add to the queue's window; may be empty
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

func (s *State) restoreDeduplication(m moment, c RestoreDeduplication) Result {
	s.level = max(s.level, c.Level())
	q := s.queues[c.Queue]
	if q == nil || q.sealed {
		return Result{Status: NoQueue}
	}
	p := q.restoreRecord()
	switch {
	case p.HasStep(c.Backup, c.From):
		return Result{Status: Repeated}
	case !p.Expects(c.Backup, c.From):
		return Result{Status: Gap}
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
	entries := part.Entries
	if m.level >= level.Seventh && w.len() > 0 {
		entries = q.windows.addNewer(m, w, entries)
	}
	have := int(w.len())
	inGroup := max(MaxDeduplicationIDs-int(m.totals.DeduplicationIDs+q.DeduplicationIDs()), guaranteedIDs-have)
	n := min(len(entries)/entryBytes, int(w.settings.Size)-have, inGroup)
	if n <= 0 {
		return
	}
	if q.windows == nil {
		q.windows = new(windows)
	}
	if i, ok := q.windows.search(w.exchange); !ok {
		q.windows.list = slices.Insert(q.windows.list, i, w)
	}
	w.prepend(entries[len(entries)-n*entryBytes:])
	q.windows.ids += uint64(n)
}

// addNewer adds the missing entries that are newer than the window's oldest one, newest first, and returns the other missing entries. A
// fail-back needs that, because its IDs follow those that the standby has copied, which may fill the window.
func (ws *windows) addNewer(m moment, w *window, entries []byte) (older []byte) {
	list := slices.Collect(slices.Chunk(entries, entryBytes))
	for i, e := range slices.Backward(list) {
		if position, has := w.newest[digest(e)]; has && timeOfEntry(w.entry(position)) >= timeOfEntry(e) {
			list[i] = nil
		} else if timeOfEntry(e) > timeOfEntry(w.entry(w.first)) {
			ws.add(w.exchange, w.settings, messageID{Digest: digest(e), TTL: binary.LittleEndian.Uint32(e[entryTTL:])}, timeOfEntry(e), m.mustEvict(ws.ids))
			list[i] = nil
		}
	}
	return slices.Concat(list...)
}

func timeOfEntry(e []byte) int64 { return int64(binary.LittleEndian.Uint64(e[entryTime:])) }

// sortByTime restores the order after addNewer, so that the oldest IDs are evicted first. It copies such windows, so it runs once per restore.
func (ws *windows) sortByTime(m moment) {
	for i := 0; ws != nil && m.level >= level.Seventh && i < len(ws.list); i++ {
		w := ws.list[i]
		sorted := true
		for n := uint32(1); sorted && n < w.len(); n++ {
			sorted = timeOfEntry(w.entry(w.first+n-1)) <= timeOfEntry(w.entry(w.first+n))
		}
		if !sorted {
			list := slices.Collect(slices.Chunk(slices.Concat(w.blocks...), entryBytes))[w.first-w.base:]
			slices.SortStableFunc(list, func(a, b []byte) int { return cmp.Compare(timeOfEntry(a), timeOfEntry(b)) })
			ws.list[i] = &window{exchange: w.exchange, settings: w.settings}
			ws.list[i].prepend(slices.Concat(list...))
		}
	}
}

func (q *Queue) loadStamps(m moment, stamps []StoredStamp) {
	for _, stored := range stamps {
		if q.producers == nil {
			q.producers = newProducers()
		}
		stamp := Stamp{Producer: stored.Producer, Number: stored.Number}
		known := q.producers.observe(&stamp, m.at)
		q.producers.noteChange(m.index)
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
	if entries := uint64(r.Uint32()); entries > 0 {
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

// RestoreTracking loads stored offsets and publishing IDs from a backup. Like RestoreDeduplication, it continues a Restore, counts as one
// message in RestoreProgress, and must be sent after the backup's messages. Only an append, from level 7, raises a publishing ID.
// From level 5, it replaces stored offsets, because those refer to the stream before or during the restore and could skip restored messages.
// Result.Refused lists the indexes of the offsets that did not fit, and RestoreProgress counts them.
type RestoreTracking struct {
	Queue        ID
	Backup, From uint64
	Offsets      []NamedValue
	Publishers   []NamedValue // least recently used first
}

func (RestoreTracking) command() {}

// Level returns the lowest level that supports the command.
func (RestoreTracking) Level() uint64 { return level.Fourth }

func (c RestoreTracking) stream() ID { return c.Queue }

// SealTracking returns a batch that restores stored offsets and publishing IDs. Call Seal first for any added messages.
func (b *RestoreBuilder) SealTracking(offsets, publishers []NamedValue) []byte {
	c := RestoreTracking{Queue: b.command.Queue, Backup: b.command.Backup, From: b.command.From, Offsets: offsets, Publishers: publishers}
	b.command.From++
	return EncodeCommands(c)
}

func (c RestoreTracking) applyToStream(q *Queue, m moment) Result {
	p := q.restoreRecord()
	switch {
	case q.sealed:
		return Result{Status: NoQueue}
	case p.HasStep(c.Backup, c.From):
		return Result{Status: Repeated}
	case !p.Expects(c.Backup, c.From):
		return Result{Status: Gap}
	}
	p.Messages++
	q.restored = &p
	answer := Result{Status: Applied}
	for i, offset := range c.Offsets {
		if _, known := q.Offset(offset.Name); known && m.level < level.Fifth {
			continue
		}
		stored := q.needStream().offsets.Store(offset)
		if !stored {
			answer.Refused = append(answer.Refused, uint32(i))
			p.DroppedOffsets++
		}
	}
	for _, publisher := range c.Publishers {
		if q.streamOrEmpty().publishers.Accepts(publisher, p.IsAppend() && m.level >= level.Seventh) {
			q.importSequence(publisher)
		}
	}
	return answer
}

func (c RestoreTracking) appendTo(dst []byte) []byte {
	dst = appendU64s(appendTag(dst, tagRestoreTracking, c.Queue), c.Backup, c.From)
	return tracking.AppendValues(tracking.AppendValues(dst, c.Offsets), c.Publishers)
}

func (r *reader) restoreTracking(q ID) RestoreTracking {
	c := RestoreTracking{Queue: q, Backup: r.Uint64(), From: r.Uint64()}
	c.Offsets, c.Publishers = tracking.ReadValues(&r.Reader), tracking.ReadValues(&r.Reader)
	if c.Backup == 0 || slices.ContainsFunc(c.Publishers, invalidName) {
		r.Fail()
	}
	return c
}
