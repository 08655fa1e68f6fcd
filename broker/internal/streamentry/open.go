package streamentry

import (
	"bytes"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
)

// Is reports whether m was published with the stream protocol and has not been opened.
func Is(m *queue.Message) bool {
	if len(m.Extensions) == 0 {
		return false
	}
	_, ok := m.Extensions.Get(queue.ExtensionStreamEntry)
	return ok
}

// Open is Opener.Open for a single message. It decompresses a sub-batch on every call.
func Open(m *queue.Message, stream string) {
	if Is(m) {
		new(Opener).Open(m, stream)
	}
}

// Opener converts entries to the stored form of AMQP 1.0 messages (see format10), which every protocol can read. The exchange is "" and the
// routing key is the stream's name, unless the annotations x-exchange and x-routing-key say otherwise. Opening never fails: bytes that
// cannot be decoded become the body. The entry's filter value and publisher are dropped, so that republishing cannot pass them on.
//
// An opened message does not refer to the Opener's buffers. Its body may point into the entry's body. An Opener remembers one decompressed
// sub-batch. The zero value is ready to use, and it is not safe for concurrent use.
type Opener struct {
	incoming format10.Incoming

	stored queue.Message     // the loaded message
	entry  queue.StreamEntry // its entry; zero unless isEntry is set
	// records is the loaded sub-batch in uncompressed form. It is nil for a single message, and for a sub-batch that cannot be read.
	records  []byte
	isEntry  bool
	position int // the record at offset, so that reading in order takes constant time
	offset   int

	// The last sub-batch that was decompressed. compressed is a copy, because the caller may reuse the memory of a message.
	compressed, decompressed []byte
	codec                    uint8
}

// Open converts m in place if it is an entry. For a sub-batch, the result is the record at the entry's Position. Consecutive calls for the
// same sub-batch decompress it once.
func (o *Opener) Open(m *queue.Message, stream string) {
	if !Is(m) {
		return
	}
	o.Load(m)
	*m = o.Record(int(o.entry.Position), stream)
	o.stored, o.entry, o.records, o.isEntry = queue.Message{}, queue.StreamEntry{}, nil, false
}

// Load prepares Record for any message, and returns its number of records, which is 1 unless it is a sub-batch. The bytes of m must not
// change until the last call of Record.
func (o *Opener) Load(m *queue.Message) (records int) {
	o.stored, o.isEntry, o.records = *m, Is(m), nil
	m.Extensions.StreamEntry(&o.entry)
	switch {
	case o.entry.Records == 0:
		return 1
	case Limits{Uncompressed: MaxUncompressed}.Check(&o.entry, m.Body) != nil:
	case o.entry.Codec == None:
		o.records, o.position, o.offset = m.Body, 0, 0
		o.compressed = o.compressed[:0] // the position no longer refers to the remembered sub-batch
	default:
		o.records = o.decompress(m.Body)
	}
	return int(o.entry.Records)
}

// decompress returns the records of the loaded sub-batch, or nil if it is corrupt.
func (o *Opener) decompress(data []byte) []byte {
	size := int(o.entry.Uncompressed)
	if len(data) > 0 && o.codec == o.entry.Codec && len(o.decompressed) == size && bytes.Equal(o.compressed, data) {
		return o.decompressed
	}
	o.compressed, o.decompressed, o.position, o.offset = o.compressed[:0], resize(o.decompressed, size), 0, 0
	if decompress(o.decompressed, data, o.entry.Codec) != nil {
		return nil
	}
	o.compressed, o.codec = resize(o.compressed, len(data)), o.entry.Codec
	copy(o.compressed, data)
	return o.decompressed
}

// Record returns one record of the loaded message. A message that is not an entry is returned unchanged.
func (o *Opener) Record(position int, stream string) queue.Message {
	m := o.stored
	if !o.isEntry {
		return m
	}
	encoded, borrowed := m.Body, false
	if record, ok := o.seek(position); ok {
		encoded, borrowed = record, o.entry.Codec != None
	}
	m.Exchange, m.RoutingKey = "", stream
	o.incoming.ReadStreamEntry(encoded, &m)

	// A decompressed record is copied, so that a small message does not keep a large sub-batch in memory.
	size := len(m.Properties) + len(m.Extensions)
	if borrowed {
		size += len(m.Body)
	}
	own := make([]byte, size)
	m.Properties, own = moveTo(own, m.Properties)
	m.Extensions, own = moveTo(own, m.Extensions)
	if borrowed {
		m.Body, _ = moveTo(own, m.Body)
	}
	return m
}

// Encoded returns a record of the loaded sub-batch as it was published, or false if it cannot be read. It is valid until the next Load.
func (o *Opener) Encoded(position int) (record []byte, ok bool) { return o.seek(position) }

// moveTo copies b to the start of space, and returns the copy and the rest of space.
func moveTo(space, b []byte) (moved, rest []byte) {
	n := copy(space, b)
	return space[:n:n], space[n:]
}

// seek finds a record of the loaded sub-batch.
func (o *Opener) seek(position int) (record []byte, ok bool) {
	if o.records == nil {
		return nil, false
	}
	if position < o.position {
		o.position, o.offset = 0, 0
	}
	for {
		record, _, ok = cutRecord(o.records[o.offset:])
		if !ok || o.position >= position {
			return record, ok
		}
		o.position, o.offset = o.position+1, o.offset+lengthBytes+len(record)
	}
}

// Size returns the number of bytes that the Opener holds for the last compressed sub-batch.
func (o *Opener) Size() int { return cap(o.compressed) + cap(o.decompressed) }

// Release frees the Opener's memory, and forgets the loaded message.
func (o *Opener) Release() { *o = Opener{} }
