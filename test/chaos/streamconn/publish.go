package streamconn

import (
	"bytes"
	"compress/gzip"
	"errors"
	"sync"

	sc "github.com/warrenmq/warren/test/streamclient"
)

const (
	subBatchBit = 0x80
	gzipCodec   = 1
)

// Entry is one message or one sub-batch, with its publishing ID.
type Entry struct {
	ID      uint64
	Filter  string // the filter value, if any
	encoded sc.Raw
}

// Confirmed lists the publishing IDs of stored entries.
type Confirmed []uint64

// Failed lists the publishing IDs of entries that got an error.
type Failed []uint64

// Message returns an entry with one message.
func Message(id uint64, message []byte) Entry {
	return Entry{ID: id, encoded: sc.Encode(message)}
}

var gzipWriters = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// SubBatch returns an entry with several messages, optionally compressed with gzip.
func SubBatch(id uint64, messages [][]byte, compress bool) (Entry, error) {
	var data []byte
	for _, m := range messages {
		data = append(data, sc.Encode(m)...)
	}
	kind, uncompressed := uint8(subBatchBit), uint32(len(data))
	if compress {
		var out bytes.Buffer
		w := gzipWriters.Get().(*gzip.Writer)
		defer gzipWriters.Put(w)
		w.Reset(&out)
		_, err := w.Write(data)
		if err = errors.Join(err, w.Close()); err != nil {
			return Entry{}, err
		}
		kind, data = kind|gzipCodec<<4, out.Bytes()
	}
	return Entry{ID: id, encoded: sc.Encode(kind, uint16(len(messages)), uncompressed, data)}, nil
}

// DeclarePublisher adds the connection's publisher. A nonempty reference turns on deduplication.
func (c *Conn) DeclarePublisher(reference, stream string) error {
	_, _, err := c.call(sc.DeclarePublisher, uint8(0), reference, stream)
	return err
}

// Publish sends one entry.
func (c *Conn) Publish(e Entry) error {
	if e.Filter == "" {
		return c.send(sc.Publish, 1, uint8(0), uint32(1), e.ID, e.encoded)
	}
	return c.send(sc.Publish, 2, uint8(0), uint32(1), e.ID, e.Filter, e.encoded)
}

// QuerySequence returns the highest publishing ID that is stored for a reference, or 0.
func (c *Conn) QuerySequence(reference, stream string) (uint64, error) {
	_, f, err := c.call(sc.QueryPublisherSequence, reference, stream)
	if err != nil {
		return 0, err
	}
	id := f.Uint64()
	return id, f.Err
}

// CreateSuperStream creates an exchange and its partitions. Each partition's binding key is its name.
func (c *Conn) CreateSuperStream(name string, partitions []string, arguments sc.Map) error {
	const alreadyExists = 5
	code, _, err := c.call(sc.CreateSuperStream, name, partitions, partitions, arguments)
	if code == alreadyExists { // an earlier attempt timed out, but succeeded
		return nil
	}
	return err
}

// publishingIDs reads a publisher ID and a list of publishing IDs, each followed by the given number of other bytes.
func publishingIDs(f *sc.Frame, otherBytes int) []uint64 {
	f.Take(1)
	return sc.List(f, func() uint64 {
		id := f.Uint64()
		f.Take(otherBytes)
		return id
	})
}
