package streamclient

import (
	"errors"
	"fmt"
	"hash/crc32"
)

// Chunk is the content of a Deliver frame.
type Chunk struct {
	Subscription uint8
	Committed    uint64 // only in version 2
	Timestamp    int64
	Entries      []Entry
}

// Entry is a message or a sub-batch.
type Entry struct {
	Offset uint64
	Data   []byte

	// These are zero unless the entry is a sub-batch.
	Codec        uint8
	Records      uint16
	Uncompressed uint32
}

// Chunk consumes a Deliver frame. It checks the header against the entries.
func (f *Frame) Chunk() (Chunk, error) {
	c := Chunk{Subscription: f.Uint8()}
	if f.Version == 2 {
		c.Committed = f.Uint64()
	}
	magic, kind, entries, records := f.Uint8(), f.Uint8(), f.Uint16(), f.Uint32()
	c.Timestamp = int64(f.Uint64())
	f.Uint64() // epoch
	first, checksum, size := f.Uint64(), f.Uint32(), f.Uint32()
	f.Take(8) // lengths of the trailer and the Bloom filter, which are not sent, and reserved bytes
	if magic != 0x50 || kind != 0 || int(size) != len(f.Rest) || checksum != crc32.ChecksumIEEE(f.Rest) {
		return c, fmt.Errorf("invalid chunk header: magic %#x, type %d, checksum %#x, length %d with %d bytes of data", magic, kind, checksum, size, len(f.Rest))
	}
	next := first
	for len(f.Rest) > 0 {
		e := Entry{Offset: next}
		if f.Rest[0]&0x80 != 0 {
			e.Codec, e.Records, e.Uncompressed = f.Uint8()>>4&7, f.Uint16(), f.Uint32()
		}
		e.Data = f.Take(int(f.Uint32()))
		next += uint64(max(e.Records, 1))
		c.Entries = append(c.Entries, e)
	}
	if len(c.Entries) != int(entries) || next-first != uint64(records) {
		return c, errors.Join(f.Err, fmt.Errorf("chunk declares %d entries and %d records, but has %d and %d", entries, records, len(c.Entries), next-first))
	}
	return c, f.Err
}
