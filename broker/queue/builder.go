package queue

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/entryinfo"
)

// Builder collects one session's messages into a publish batch. The zero value is ready to use.
//
// Messages are written in arrival order. Each message belongs to a Section, whose messages all have the same target queues. Seal assigns
// ordinals section by section, and makes each section contiguous. To preserve the order within each queue, a message joins an existing
// section only if no later section targets any of the same queues.
type Builder struct {
	buf         []byte // head and messages
	ids         []ID   // the queue IDs of all sections, concatenated
	sections    []draft
	placed      []place       // in arrival order
	latest      map[ID]uint32 // each queue's most recent section; empty until the batch has two sections
	arrivals    []uint32      // arrival position of each message in the last sealed batch, by ordinal
	ordinals    int           // one per message, or one per record of a sub-batch
	interleaved bool          // a message has joined a section other than the last one
	expect      int           // initial capacity of the next buffer
}

// draft is a Section under construction. Its target queues are Builder.ids[from:to], in the order passed to Add.
type draft struct {
	from, to int
	count    uint32
	next     uint32 // the next ordinal that Seal assigns
	size     uint32 // encoded size of the messages
	at       uint32 // where Seal puts the next message, if it reorders them
	bytes    uint64
	flags    byte
}

// place records a message's offset, section and number of ordinals.
type place struct{ offset, section, ordinals uint32 }

const (
	firstBufferBytes = 4 << 10
	keptBufferBytes  = 512 << 10 // largest buffer kept for the next batch
	keptQueues       = 4 << 10   // maximum size of the Builder.latest map that is reused for the next batch
	// maxReorderedBytes is the size of the largest batch whose sections are made contiguous. That takes a second buffer, for which the
	// callers reserve no memory.
	maxReorderedBytes = 4 << 20
	messageOverhead   = 1 + 10 + 1 + 1 + 4*5
)

// Add copies m into the batch, addressed to the given queues. The queue list may be in any order, but must be nonempty and free of
// duplicates. Add does not retain its arguments. It panics if the batch would exceed MaxBatchBytes or if m fails ValidateFor.
func (b *Builder) Add(to []ID, m *Message) {
	if len(to) == 0 {
		panic("queue: message for no queue") // continuing would confirm a message that is stored nowhere
	}
	flags := messageFlags(m)
	if flags&hasExtensions != 0 {
		if err := m.ValidateFor(to); err != nil {
			panic("queue: " + err.Error()) // continuing would confirm a message that cannot be read back
		}
	}
	end := b.Bytes() + maxAddedBytes(to, m, flags)
	if end > MaxBatchBytes {
		panic("queue: batch beyond MaxBatchBytes")
	}
	if len(b.buf) == 0 {
		b.begin(end)
	}
	if end > cap(b.buf) { // reserve space for the trailer too, so that Seal does not copy a large body again
		b.buf = slices.Grow(b.buf, end-len(b.buf))
	}
	section := b.section(to)
	p := place{uint32(len(b.buf)), section, uint32(m.Ordinals())}
	b.placed = append(b.placed, p)
	b.ordinals += int(p.ordinals)
	b.interleaved = b.interleaved || int(section) < len(b.sections)-1
	s := &b.sections[section]
	s.count += p.ordinals
	s.bytes += uint64(len(m.Body))
	s.flags |= sectionFlagsOf(flags, m.Stamp != nil, m.DuplicateCheck.isExtension(), m.Extensions)
	b.buf = appendMessage(b.buf, flags, m)
	s.size += uint32(len(b.buf)) - p.offset
}

// MaxAddedBytes returns an upper bound for the bytes by which Builder.Add enlarges a batch.
func MaxAddedBytes(to []ID, m *Message) int { return maxAddedBytes(to, m, messageFlags(m)) }

func maxAddedBytes(to []ID, m *Message, flags byte) int {
	size := messageOverhead + len(m.Exchange) + len(m.RoutingKey) + m.PayloadSize()
	if flags&hasExtensions != 0 {
		size += 5 + maxStampBytes + m.DuplicateCheck.size()
	}
	for _, key := range m.Blind {
		size += 5 + len(key)
	}
	return size + 4*m.Ordinals() + sectionBytes + 8*len(to)
}

// Expect tells a new Builder how many bytes will be added, so that a large batch is not copied while it grows.
func (b *Builder) Expect(bytes int) { b.expect = b.Bytes() + bytes }

// begin starts a batch with at least the given capacity. Seal fills in the batch header later.
func (b *Builder) begin(size int) {
	if cap(b.buf) == 0 {
		b.buf = make([]byte, 0, max(size, b.expect, firstBufferBytes))
	}
	b.buf = b.buf[:publishHead]
}

func messageFlags(m *Message) (flags byte) {
	if m.TTL >= 0 {
		flags |= hasTTL
	}
	if m.HasPriority || m.Priority > 0 {
		flags |= hasPriority
	}
	if m.Died {
		flags |= hasDied
	}
	if len(m.Blind) > 0 {
		flags |= hasBCC
	}
	if m.Moves {
		flags |= hasMoves
	}
	if m.Passed {
		flags |= hasPassed
	}
	if m.Hops > 0 || m.DuplicateCheck == neverDuplicate {
		flags |= hasHops
	}
	if len(m.Extensions) > 0 || m.Stamp != nil || m.DuplicateCheck.isExtension() {
		flags |= hasExtensions
	}
	return flags
}

func appendMessage(dst []byte, flags byte, m *Message) []byte {
	dst = append(dst, flags)
	if flags&hasTTL != 0 {
		dst = binary.AppendUvarint(dst, uint64(m.TTL))
	}
	if flags&hasPriority != 0 {
		dst = append(dst, m.Priority)
	}
	if flags&hasHops != 0 {
		dst = append(dst, m.Hops)
	}
	if flags&hasBCC != 0 {
		dst = binary.AppendUvarint(dst, uint64(len(m.Blind)))
		for _, key := range m.Blind {
			dst = append(binary.AppendUvarint(dst, uint64(len(key))), key...)
		}
	}
	if flags&hasExtensions != 0 {
		dst = appendExtensions(dst, m)
	}
	dst = append(binary.AppendUvarint(dst, uint64(len(m.Exchange))), m.Exchange...)
	dst = append(binary.AppendUvarint(dst, uint64(len(m.RoutingKey))), m.RoutingKey...)
	dst = append(binary.AppendUvarint(dst, uint64(len(m.Properties))), m.Properties...)
	return append(binary.AppendUvarint(dst, uint64(len(m.Body))), m.Body...)
}

// section finds or creates the section for a message addressed to the given queues.
func (b *Builder) section(to []ID) uint32 {
	if n := len(b.placed); n > 0 { // fast path: the same queues as the previous message
		last := b.placed[n-1].section
		if s := &b.sections[last]; slices.Equal(b.ids[s.from:s.to], to) {
			return last
		}
		if s, ok := b.joinable(to); ok {
			return s
		}
	}
	section := uint32(len(b.sections))
	from := len(b.ids)
	b.ids = append(b.ids, to...)
	b.sections = append(b.sections, draft{from: from, to: len(b.ids)})
	switch section {
	case 0: // b.latest is not needed while the batch has only one section
	case 1:
		if b.latest == nil {
			b.latest = make(map[ID]uint32)
		}
		b.index(0)
		b.index(1)
	default:
		b.index(section)
	}
	return section
}

// joinable finds a section that targets exactly the given queues. To keep the message order, no later section may target any of them.
func (b *Builder) joinable(to []ID) (uint32, bool) {
	if len(b.sections) == 1 { // the lookup map is built only from the second section on; missing a match merely costs an extra section
		return 0, false
	}
	section, ok := b.latest[to[0]]
	if !ok || b.sections[section].to-b.sections[section].from != len(to) {
		return 0, false
	}
	for _, id := range to[1:] {
		if s, ok := b.latest[id]; !ok || s != section {
			return 0, false
		}
	}
	return section, true
}

func (b *Builder) index(section uint32) {
	s := &b.sections[section]
	for _, id := range b.ids[s.from:s.to] {
		b.latest[id] = section
	}
}

// AddFrom copies messages from a sealed batch. It skips a message if keep returns false. The copies preserve the per-queue order, the
// stamps and the duplicate checks. For a sub-batch, keep is called once, with the first ordinal.
func (b *Builder) AddFrom(batch []byte, keep func(ordinal uint32, m *Message) bool) error {
	return b.AddRouted(batch, func(ordinal uint32, m *Message, to []ID) []ID {
		if keep(ordinal, m) {
			return to
		}
		return nil
	})
}

// AddRouted is like AddFrom, but addresses each message to the queues that route returns, and skips it if there are none. The function
// gets the message's queues in ascending order, and must not modify them.
func (b *Builder) AddRouted(batch []byte, route func(ordinal uint32, m *Message, to []ID) []ID) error {
	p, err := openPublish(batch)
	if err != nil {
		return err
	}
	c, err := p.command()
	if err != nil {
		return err
	}
	for _, s := range c.Sections {
		for ordinal := s.First; ordinal < s.First+s.Count; {
			raw, err := p.message(ordinal)
			if err != nil {
				return err
			}
			m := raw.asPublished()
			if to := route(ordinal, &m, s.Queues); len(to) > 0 {
				b.Add(to, &m)
			}
			ordinal += uint32(raw.Ordinals())
		}
	}
	return nil
}

// AddEncoded adds a message in the form returned by EncodedMessage. It preserves the deduplication stamp and the duplicate check. It
// rejects a sub-batch, which a caller that copies each ordinal would add once per record.
func (b *Builder) AddEncoded(to []ID, encoded []byte) error {
	var raw rawMessage
	if !raw.parse(encoded) || raw.end != len(encoded) {
		return malformed("encoded message")
	}
	if raw.Extensions.entryFlags()&entryinfo.IsBatch != 0 {
		return errSubBatchCopy
	}
	m := raw.asPublished()
	b.Add(to, &m)
	return nil
}

// asPublished returns the complete message. Unlike ReadMessage, it includes fields such as the stamp and the duplicate check.
func (raw *rawMessage) asPublished() Message {
	m := raw.toMessage()
	m.Moves, m.Passed = raw.flags&hasMoves != 0, raw.flags&hasPassed != 0
	m.Stamp, m.DuplicateCheck = raw.decodeStamp(), decodeDuplicateCheck(raw.check, nil)
	if raw.flags&hasHops != 0 && raw.Hops == 0 && raw.check == nil {
		m.DuplicateCheck = neverDuplicate
	}
	return m
}

// Len returns the number of messages in the batch. A sub-batch counts once.
func (b *Builder) Len() int { return len(b.placed) }

// Ordinals returns the number of ordinals in the batch. A sub-batch has one per record.
func (b *Builder) Ordinals() int { return b.ordinals }

// Bytes returns the size that the batch would have if it were sealed now.
func (b *Builder) Bytes() int {
	return max(len(b.buf), publishHead) + 4*b.ordinals + sectionBytes*len(b.sections) + 8*len(b.ids) + 12
}

// Seal finishes the batch and labels it with the given session and sequence number. It returns the batch and resets the Builder. The caller
// owns the result.
func (b *Builder) Seal(s Session, seq uint64) []byte {
	if len(b.buf) == 0 {
		b.begin(0)
	}
	buf := b.buf
	reorder := b.interleaved && len(buf) <= maxReorderedBytes
	if reorder {
		buf = b.reorder()
	}
	writeHead(buf, s, seq)
	trailer := uint32(len(buf))
	buf = b.appendOffsets(buf)
	buf = b.appendSections(buf)
	buf = binary.LittleEndian.AppendUint32(buf, trailer)
	if !reorder {
		buf = b.detach(buf)
	}
	b.reset()
	return buf
}

// reorder copies the messages to a new buffer, section by section, and updates their offsets. The buffer has room for the trailer.
func (b *Builder) reorder() []byte {
	at := uint32(publishHead)
	for i := range b.sections {
		b.sections[i].at = at
		at += b.sections[i].size
	}
	out := make([]byte, len(b.buf), b.Bytes())
	for i := range b.placed {
		p := &b.placed[i]
		end := uint32(len(b.buf))
		if i+1 < len(b.placed) {
			end = b.placed[i+1].offset
		}
		s := &b.sections[p.section]
		n := copy(out[s.at:], b.buf[p.offset:end])
		p.offset = s.at
		s.at += uint32(n)
	}
	b.expect = min(cap(b.buf), keptBufferBytes)
	return out
}

// writeHead overwrites the header of a publish batch.
func writeHead(batch []byte, s Session, seq uint64) {
	head := append(batch[:0], batchVersion, kindPublish)
	head = binary.LittleEndian.AppendUint64(head, s.Incarnation)
	head = binary.LittleEndian.AppendUint64(head, s.Epoch)
	binary.LittleEndian.AppendUint64(head, seq)
}

// Renumber returns a copy of a sealed batch with the session and sequence number in its header replaced.
func Renumber(batch []byte, s Session, seq uint64) []byte {
	again := bytes.Clone(batch)
	writeHead(again, s, seq)
	return again
}

// appendOffsets numbers the messages section by section, and appends the trailer's table of message offsets in that order.
func (b *Builder) appendOffsets(dst []byte) []byte {
	ordinal := uint32(0)
	for i := range b.sections {
		s := &b.sections[i]
		s.next = ordinal
		ordinal += s.count
	}
	n := b.ordinals
	b.arrivals = slices.Grow(b.arrivals[:0], n)[:n]
	dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
	at := len(dst)
	dst = slices.Grow(dst, 4*n)[:at+4*n]
	for arrival, p := range b.placed {
		s := &b.sections[p.section]
		for range p.ordinals {
			b.arrivals[s.next] = uint32(arrival)
			binary.LittleEndian.PutUint32(dst[at+4*int(s.next):], p.offset)
			s.next++
		}
	}
	return dst
}

func (b *Builder) appendSections(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(b.sections)))
	for _, s := range b.sections {
		ids := b.ids[s.from:s.to]
		slices.Sort(ids)
		ids = slices.Compact(ids) // a duplicate queue ID would make the batch unreadable
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(ids)))
		for _, id := range ids {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(id))
		}
		dst = binary.LittleEndian.AppendUint32(dst, s.count)
		dst = binary.LittleEndian.AppendUint64(dst, s.bytes)
		dst = append(dst, s.flags)
	}
	return dst
}

// detach returns the finished batch. If the batch nearly fills the buffer, detach returns the buffer itself.
// Otherwise it returns a copy, so that a small batch does not pin a large buffer in the log's cache.
func (b *Builder) detach(buf []byte) []byte {
	out := buf
	if len(buf) < cap(buf)/4*3 {
		out = bytes.Clone(buf)
		b.buf = buf[:0]
	} else {
		b.buf = nil
	}
	b.expect = min(cap(buf), keptBufferBytes)
	return out
}

// reset prepares the Builder for the next batch.
func (b *Builder) reset() {
	b.buf = b.buf[:0]
	if cap(b.buf) > keptBufferBytes {
		b.buf = nil
	}
	if len(b.latest) > keptQueues {
		b.latest = nil
	} else {
		clear(b.latest)
	}
	b.ids, b.sections, b.placed = b.ids[:0], b.sections[:0], b.placed[:0]
	b.ordinals, b.interleaved = 0, false
}

// Arrival maps an ordinal in the last sealed batch to the zero-based position at which that message was added. All ordinals of a
// sub-batch have the same position. The mapping is valid until the next Seal.
func (b *Builder) Arrival(ordinal uint32) int { return int(b.arrivals[ordinal]) }
