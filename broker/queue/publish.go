package queue

import (
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"time"
)

// publishBatch is a publish batch split into its top-level parts.
type publishBatch struct {
	batch    []byte
	trailer  int    // where the messages end
	offsets  []byte // each message's offset as a u32, indexed by ordinal
	sections reader // positioned at the section count
}

// openPublish opens a publish batch, which may be embedded in a mixed batch.
func openPublish(batch []byte) (publishBatch, error) {
	kind, err := kindOf(batch)
	if kind == kindMixed {
		kind = kindPublish
		_, batch, err = splitMixed(batch)
	}
	switch {
	case err != nil:
		return publishBatch{}, err
	case kind != kindPublish:
		return publishBatch{}, fmt.Errorf("%w: batch kind %d holds no messages", ErrMalformed, kind)
	case len(batch) < publishHead+12 || len(batch) > MaxBatchBytes:
		return publishBatch{}, malformed("size of a publish batch")
	}
	end := len(batch) - 4
	trailer := binary.LittleEndian.Uint32(batch[end:])
	if trailer < publishHead || uint64(trailer) > uint64(end-8) {
		return publishBatch{}, malformed("offset of the trailer")
	}
	r := newReader(batch[trailer:end])
	count := r.Count32(4)
	offsets := r.Take(4 * uint64(count))
	if r.Failed() {
		return publishBatch{}, malformed("count of messages")
	}
	return publishBatch{batch: batch, trailer: int(trailer), offsets: offsets, sections: r}, nil
}

func (p *publishBatch) count() int { return len(p.offsets) / 4 }

func (p *publishBatch) offset(ordinal uint32) int {
	return int(binary.LittleEndian.Uint32(p.offsets[4*int(ordinal):]))
}

// command decodes the header and trailer into a Publish, without reading the messages.
func (p *publishBatch) command() (Publish, error) {
	head := newReader(p.batch[2:publishHead])
	c := Publish{Session: Session{Incarnation: head.Uint64(), Epoch: head.Uint64()}, Seq: head.Uint64(), batch: p.batch}
	if c.Seq == 0 {
		return Publish{}, malformed("batch number 0")
	}
	r := p.sections
	n := r.Count32(sectionBytes + 8)
	if r.Failed() || (r.Len()-n*sectionBytes)%8 != 0 {
		return Publish{}, malformed("count of sections")
	}
	c.Sections = make([]Section, n)
	ids := make([]ID, 0, (r.Len()-n*sectionBytes)/8)
	first := uint64(0)
	for i := range c.Sections {
		s := &c.Sections[i]
		from := len(ids)
		var err error
		if ids, err = r.queueIDs(ids); err != nil {
			return Publish{}, err
		}
		s.Queues = ids[from:len(ids):len(ids)]
		s.First, s.Count, s.Bytes = uint32(first), r.Uint32(), r.Uint64()
		flags := r.Byte()
		s.setFlags(flags)
		first += uint64(s.Count)
		needsExtended := s.Stamped || s.Scheduled || s.Checked || s.Sequenced
		badFlags := flags&^sectionFlags != 0 || (needsExtended && !s.Extended)
		if r.Failed() || s.Count == 0 || first > uint64(p.count()) || s.Bytes > uint64(len(p.batch)) || badFlags {
			return Publish{}, malformed("section")
		}
		s.SubBatches = s.Extended && p.repeatsOffset(s)
		if s.SubBatches && len(s.Queues) > 1 {
			return Publish{}, malformed("sub-batch for several queues")
		}
	}
	if r.Len() != 0 || first != uint64(p.count()) {
		return Publish{}, malformed("sections do not cover the batch")
	}
	p.markInterleaved(c.Sections)
	return c, nil
}

func (s *Section) setFlags(flags byte) {
	s.Timed, s.Ranked, s.Moves = flags&hasTTL != 0, flags&hasPriority != 0, flags&hasMoves != 0
	s.Extended, s.Stamped, s.Scheduled = flags&hasExtensions != 0, flags&hasStamps != 0, flags&hasDueTimes != 0
	s.Checked, s.Sequenced = flags&hasChecks != 0, flags&hasSequences != 0
}

// queueIDs appends one section's queue IDs to ids. A valid section has at least one ID, and its IDs are nonzero and strictly ascending. The
// slice never grows, so the caller must allocate enough capacity for all sections.
func (r *reader) queueIDs(ids []ID) ([]ID, error) {
	n := r.Count32(8)
	if r.Failed() || n == 0 || n > cap(ids)-len(ids) {
		return nil, malformed("queues of a section")
	}
	last := ID(0)
	for range n {
		id := ID(r.Uint64())
		if id <= last {
			return nil, malformed("order of a section's queues")
		}
		ids = append(ids, id)
		last = id
	}
	return ids, nil
}

// ordinals returns the ordinals of all messages in the batch.
func (c *Publish) ordinals() []uint32 {
	var list []uint32
	for _, s := range c.Sections {
		for n := range s.Count {
			list = append(list, s.First+n)
		}
	}
	return list
}

// MessageCount returns the number of messages in a publish batch. A sub-batch counts once per record.
func MessageCount(batch []byte) (int, error) {
	p, err := openPublish(batch)
	return p.count(), err
}

// ReadMessage reads one message from a publish batch. The message's slices point into batch, but its strings are copies.
func ReadMessage(batch []byte, ordinal uint32) (Message, error) {
	return new(MessageReader).Read(batch, ordinal)
}

// MessageReader reads messages from publish batches. To save allocations, it reuses the previous message's exchange and routing key strings
// when they match. The zero value is ready to use. A MessageReader is safe for concurrent use.
type MessageReader struct {
	mu            sync.Mutex
	exchange, key string
}

// Read reads one message of a publish batch. The message's slices point into batch. For a record of a sub-batch, the result is the
// whole sub-batch with StreamEntry.Position set.
func (r *MessageReader) Read(batch []byte, ordinal uint32) (Message, error) {
	p, err := openPublish(batch)
	if err != nil {
		return Message{}, err
	}
	raw, err := p.message(ordinal)
	if err != nil {
		return Message{}, err
	}
	if records := raw.Extensions.records(); records > 0 {
		raw.SetPosition(uint16(ordinal - p.firstRecord(ordinal, records)))
	}
	return r.withStrings(&raw), nil
}

// withStrings returns the message with its exchange and routing key.
func (r *MessageReader) withStrings(raw *rawMessage) Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.exchange != string(raw.exchange) {
		r.exchange = string(raw.exchange)
	}
	if r.key != string(raw.key) {
		r.key = string(raw.key)
	}
	raw.Exchange, raw.RoutingKey = r.exchange, r.key
	return raw.Message
}

// rawMessage is a message whose strings are still slices of the batch.
type rawMessage struct {
	Message
	exchange, key []byte
	stamp         []byte // encoded Stamp, or nil
	check         []byte // the encoded DuplicateCheck; nil if there is none
	flags         byte
	end           int // offset of the next message in the batch
	missing       int // after a failed parse, a lower bound for the missing bytes; 0 if more input would not help
}

// toMessage returns the Message, with its strings copied out of the batch.
func (m *rawMessage) toMessage() Message {
	m.Exchange, m.RoutingKey = string(m.exchange), string(m.key)
	return m.Message
}

// decodeStamp returns the message's stamp, or nil.
func (m *rawMessage) decodeStamp() *Stamp {
	if m.stamp == nil {
		return nil
	}
	s, _ := parseStamp(m.stamp) // cannot fail: rawMessage.parse has validated the stamp
	return &s
}

func (p *publishBatch) message(ordinal uint32) (m rawMessage, err error) {
	if uint64(ordinal) >= uint64(p.count()) {
		return rawMessage{}, fmt.Errorf("%w: message %d was requested from a batch of %d messages", ErrMalformed, ordinal, p.count())
	}
	offset := p.offset(ordinal)
	if offset < publishHead || offset > p.trailer {
		return rawMessage{}, malformed("offset of a message")
	}
	b := p.batch[offset:p.trailer]
	if e, plain := findPlainEntry(b); plain {
		e.decode(b, &m)
	} else if !m.parse(b) {
		return rawMessage{}, fmt.Errorf("%w: message %d", ErrMalformed, ordinal)
	}
	m.end += offset
	return m, nil
}

// parse decodes the message at the start of b into m. The receiver must be the zero value. Decoding in place avoids copying the large
// struct.
func (m *rawMessage) parse(b []byte) (ok bool) {
	r := newReader(b)
	m.flags, m.TTL = r.Byte(), NoTTL
	if m.flags&hasTTL != 0 {
		ttl := r.Uvarint()
		if ttl > math.MaxInt64 {
			r.Fail()
		}
		m.TTL = time.Duration(ttl)
	}
	if m.flags&hasPriority != 0 {
		m.Priority, m.HasPriority = r.Byte(), true
	}
	if m.flags&hasHops != 0 {
		m.Hops = r.Byte()
	}
	m.Died = m.flags&hasDied != 0
	if m.flags&hasBCC != 0 {
		m.Blind = r.keys()
	}
	if m.flags&hasExtensions != 0 {
		m.stamp, m.check, m.Extensions = r.extensions()
	}
	m.exchange = r.Take(r.Uvarint())
	m.key = r.Take(r.Uvarint())
	m.Properties = r.Take(r.Uvarint())
	m.Body = r.Take(r.Uvarint())
	m.end, m.missing = len(b)-r.Len(), int(min(r.Missing(), math.MaxInt32))
	return !r.Failed()
}

// keys reads a count and that many routing keys. Each key takes at least one byte, so a count above the remaining length is malformed.
func (r *reader) keys() []string {
	n := r.Uvarint()
	if n > uint64(r.Len()) {
		r.FailShort(n - uint64(r.Len()))
		return nil
	}
	if n == 0 {
		r.Fail()
		return nil
	}
	var keys []string
	for range n {
		keys = append(keys, string(r.Take(r.Uvarint())))
		if r.Failed() {
			return nil
		}
	}
	return keys
}

// Verify fully validates a batch: every message must be decodable and consistent with its section. Committed entries must always be
// readable, so a leader verifies each received batch before proposing it.
func Verify(batch []byte) error {
	commands, err := Decode(batch)
	if err != nil || batch[1] == kindControl {
		return err
	}
	p, err := openPublish(batch)
	if err != nil {
		return err
	}
	c, ok := commands[0].(Publish)
	if !ok {
		if c, err = p.command(); err != nil {
			return err
		}
	}
	total := 0
	for _, s := range c.Sections {
		n, err := p.verifySection(s)
		if err != nil {
			return err
		}
		total += n
	}
	if total != p.trailer-publishHead {
		return malformed("bytes between messages")
	}
	return nil
}

// verifySection validates a section and returns the encoded size of its messages.
func (p *publishBatch) verifySection(s Section) (int, error) {
	var (
		total  int
		body   uint64
		flags  byte
		check  *DuplicateCheck
		before = 0 // end of the previous message; offsets within a section must ascend
	)
	for i := uint32(0); i < s.Count; {
		m, err := p.message(s.First + i)
		if err != nil {
			return 0, err
		}
		offset := p.offset(s.First + i)
		ordinals, err := p.verifyOrdinals(&s, s.First+i, &m)
		if err != nil {
			return 0, err
		}
		i += ordinals
		if offset < before {
			return 0, malformed("order of messages")
		}
		if check = decodeDuplicateCheck(m.check, check); check == nil && m.check != nil {
			return 0, malformed("duplicate check of a message")
		}
		before = m.end
		total += m.end - offset
		body += uint64(len(m.Body))
		flags |= sectionFlagsOf(m.flags, m.stamp != nil, m.check != nil, m.Extensions)
	}
	var want Section
	want.setFlags(flags)
	if body != s.Bytes || s.Timed != want.Timed || s.Ranked != want.Ranked || s.Moves != want.Moves || s.Extended != want.Extended ||
		s.Stamped != want.Stamped || s.Scheduled != want.Scheduled || s.Checked != want.Checked || s.Sequenced != want.Sequenced {
		return 0, malformed("totals of a section")
	}
	return total, nil
}
