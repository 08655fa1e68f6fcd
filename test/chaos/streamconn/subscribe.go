package streamconn

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"

	sc "github.com/warrenmq/warren/test/streamclient"
)

const codeNoOffset = 19

// Chunk holds messages with consecutive offsets. Its sub-batches have been unpacked.
type Chunk struct {
	First     int64
	Timestamp int64 // Unix milliseconds
	Messages  [][]byte
}

// ConsumerUpdate activates or deactivates a single active consumer, which must call Respond.
type ConsumerUpdate struct {
	Active      bool
	correlation uint32
}

// Subscribe adds the connection's subscription. Credit counts chunks.
func (c *Conn) Subscribe(stream string, start sc.Start, credit uint16, properties sc.Map) error {
	_, _, err := c.call(sc.Subscribe, uint8(0), stream, start, credit, properties)
	return err
}

// Credit allows one more chunk.
func (c *Conn) Credit() error { return c.send(sc.Credit, 1, uint8(0), uint16(1)) }

// Respond completes a ConsumerUpdate.
func (c *Conn) Respond(u ConsumerUpdate, start sc.Start) error {
	return c.send(sc.ConsumerUpdate|sc.Response, 1, u.correlation, sc.OK, start)
}

// StoreOffset stores a consumer's offset. The command has no response.
func (c *Conn) StoreOffset(name, stream string, offset int64) error {
	return c.send(sc.StoreOffset, 1, name, stream, uint64(offset))
}

// QueryOffset returns a consumer's stored offset, or -1 if there is none.
func (c *Conn) QueryOffset(name, stream string) (int64, error) {
	code, f, err := c.call(sc.QueryOffset, name, stream)
	if code == codeNoOffset {
		return -1, nil
	}
	if err != nil {
		return 0, err
	}
	offset := f.Uint64()
	return int64(offset), f.Err
}

// Bounds returns the offsets of a stream's oldest and newest messages. Both are -1 for an empty stream.
func (c *Conn) Bounds(stream string) (first, last int64, err error) {
	_, f, err := c.call(sc.StreamStats, stream)
	if err != nil {
		return 0, 0, err
	}
	stats := map[string]int64{}
	for n := f.Uint32(); n > 0 && f.Err == nil; n-- {
		name := f.Text()
		stats[name] = int64(f.Uint64())
	}
	return stats["first_chunk_id"], stats["committed_offset"], f.Err
}

func unpack(f *sc.Frame) (Chunk, error) {
	packed, err := f.Chunk()
	if err != nil || len(packed.Entries) == 0 {
		return Chunk{}, errors.Join(errors.New("invalid or empty chunk"), err)
	}
	c := Chunk{First: int64(packed.Entries[0].Offset), Timestamp: packed.Timestamp}
	for _, e := range packed.Entries {
		messages, err := messagesOf(e)
		if err != nil {
			return Chunk{}, err
		}
		c.Messages = append(c.Messages, messages...)
	}
	return c, nil
}

func messagesOf(e sc.Entry) (messages [][]byte, err error) {
	if e.Records == 0 {
		return [][]byte{e.Data}, nil
	}
	if e.Codec == gzipCodec {
		r, err := gzip.NewReader(bytes.NewReader(e.Data))
		if err == nil {
			e.Data, err = io.ReadAll(io.LimitReader(r, maxFrameBytes))
		}
		if err != nil {
			return nil, err
		}
	}
	records := sc.Frame{Rest: e.Data}
	for len(records.Rest) > 0 {
		messages = append(messages, records.Take(int(records.Uint32())))
	}
	if records.Err != nil || len(messages) != int(e.Records) || len(e.Data) != int(e.Uncompressed) {
		return nil, errors.New("a sub-batch does not match its header")
	}
	return messages, nil
}
