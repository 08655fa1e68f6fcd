package queue

import (
	"errors"
	"hash/crc32"
	"math/bits"

	"github.com/warrenmq/warren/broker/queue/internal/entryinfo"
	"github.com/warrenmq/warren/broker/queue/internal/wirechunk"
)

var errWireForm = errors.New("a stream chunk in wire form must be converted before its messages are read")

// MessageBytes returns the size of the chunk's Data in message form. It takes constant time.
func (c *StreamChunk) MessageBytes() int {
	if c.Entries == 0 {
		return len(c.Data)
	}
	size, _ := wirechunk.Summary(c.Envelopes)
	return size
}

// ToMessages returns the chunk in message form. For a chunk in wire form, it overwrites the first MessageBytes bytes of space.
func (c *StreamChunk) ToMessages(space []byte) (StreamChunk, error) {
	if c.Entries == 0 {
		return *c, nil
	}
	size := c.MessageBytes()
	data := space[:size:size]
	if records, ok := wirechunk.Decode(data, c.Data, c.Envelopes, int(c.Entries)); !ok || records != uint64(c.Count) {
		return StreamChunk{}, malformed("stream chunk in wire form")
	}
	return StreamChunk{First: c.First, Count: c.Count, At: c.At, Data: data}, nil
}

// HasSubBatch reports whether a chunk in wire form has a sub-batch, which may have only one record. It takes constant time.
func (c *StreamChunk) HasSubBatch() bool {
	_, subBatch := wirechunk.Summary(c.Envelopes)
	return subBatch
}

// FirstPublisher returns the publisher reference of the first entry of a chunk in either form, or nil. It takes constant time.
func (c *StreamChunk) FirstPublisher() []byte {
	if c.Entries > 0 {
		return wirechunk.FirstPublisher(c.Envelopes)
	}
	var cursor StreamCursor
	if cursor.Reset(c); cursor.Advance() && cursor.IsEntry {
		return cursor.Entry.Publisher
	}
	return nil
}

// AnyFilterValue reports whether match accepts the filter value of any entry of a chunk in wire form. The value is nil for an entry without
// one. It does not read Data, and calls match once for consecutive entries with the same value.
func (c *StreamChunk) AnyFilterValue(match func(value []byte) bool) bool {
	return wirechunk.AnyFilter(c.Envelopes, match)
}

// ToWire returns a chunk that is in message form in wire form. The result's Data and Envelopes start at the start of the given buffers, if
// they fit. Data is never longer than in message form. ToWire returns false if a message came from another protocol or is malformed, or
// if the chunk has more than 65,535 entries.
func (c *StreamChunk) ToWire(data, envelopes []byte) (wire StreamChunk, ok bool) {
	e := wirechunk.NewEncoder(data[:0], envelopes[:0])
	var cursor StreamCursor
	for cursor.Reset(c); cursor.Advance(); {
		if !cursor.IsEntry {
			return wire, false
		}
		layout := cursor.layout()
		if !e.Add(&layout, (*entryinfo.Entry)(&cursor.Entry), cursor.Body()) {
			return wire, false
		}
		count, size := e.AddInherited(cursor.data[cursor.stop:], cursor.end-cursor.next)
		cursor.next, cursor.stop = cursor.next+count, cursor.stop+size
	}
	envelopes, ok = e.Finish(len(c.Data))
	if !ok || cursor.Err() != nil {
		return wire, false
	}
	wire = StreamChunk{First: c.First, Count: c.Count, At: c.At, Data: e.Data, Entries: uint16(e.Entries), Envelopes: envelopes}
	wire.CRC = crc32.ChecksumIEEE(wire.Data)
	return wire, true
}

// layout takes the current message apart, which must be a stream entry.
func (c *StreamCursor) layout() (l wirechunk.Layout) {
	prefix := c.data[c.start : c.body-(bits.Len(uint(c.stop-c.body)|1)+6)/7] // all before the length of the body
	if c.plain {
		return wirechunk.Layout{Head: prefix[:1], Tail: prefix[2+int(prefix[1]):]}
	}
	r := newReader(prefix)
	flags := r.Byte()
	if flags&hasTTL != 0 {
		r.Uvarint()
	}
	r.Take(uint64(bits.OnesCount8(flags & (hasPriority | hasHops))))
	if flags&hasBCC != 0 {
		r.keys()
	}
	l.Head = prefix[:len(prefix)-r.Len()]
	extensions := r.Bytes()
	l.Tail = r.Rest()
	for list := newReader(extensions); list.Len() > 0; {
		l.Before = extensions[:len(extensions)-list.Len()]
		if tag, _ := list.extension(); tag == ExtensionStreamEntry {
			l.After = list.Rest()
			break
		}
	}
	return l
}
