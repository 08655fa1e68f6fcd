package round

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/warrenmq/warren/internal/budget"
)

// A request or a response is the preamble, followed by a Zstandard stream of frames. Numbers are little-endian:
//
//	kind u8, key u64, length u32, CRC-32C of all data so far u32, CRC-32C of these 17 bytes u32, data
//
// As in a backup, the running checksum reveals a missing or repeated frame, and a stream is complete only with its KindEnd.
const (
	preamble    = "WARRENSB\x01"
	headerBytes = 1 + 8 + 4 + 4 + 4
	window      = 256 << 10
	// CodecBytes estimates the memory of a FrameWriter and a FrameReader.
	CodecBytes = 3 << 20
)

// Kind is the type of a frame. The frames of a stream are ordered by kind.
type Kind uint8

// The kinds of frames.
const (
	KindAsk       Kind = iota + 1 // an Ask in JSON
	KindPositions                 // some positions of queues
	KindCursor                    // the cursor of the Part whose index is the key

	KindHeader      // a Header in JSON
	KindDefinitions // Export.Data
	KindAddition    // a piece for the queue whose ID is the key
	KindPart        // a piece of the Part whose index is the key
	KindRemoval     // a piece for the queue whose ID is the key

	KindEnd // an End in JSON
)

// maxBytes returns the size limit of a frame. The larger one is that of a backup's records, which hold any stored message.
func (k Kind) maxBytes() int {
	if k >= KindDefinitions && k <= KindRemoval {
		return 1 << 30
	}
	return MaxCursorBytes
}

// Frame is one unit of a request or a response.
type Frame struct {
	Kind Kind
	Key  uint64
	Data []byte
}

// JSON decodes a frame of the given kind.
func (f Frame) JSON(kind Kind, into any) error {
	if f.Kind != kind {
		return fmt.Errorf("%w: a frame of kind %d instead of %d", ErrMalformed, f.Kind, kind)
	}
	if err := json.Unmarshal(f.Data, into); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return nil
}

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	le         = binary.LittleEndian
)

// FrameWriter writes streams of frames, one after another. The zero value is ready for Begin.
type FrameWriter struct {
	zstd *zstd.Encoder
	sum  uint32
}

// Begin starts a stream.
func (w *FrameWriter) Begin(to io.Writer) (err error) {
	if w.zstd == nil {
		w.zstd, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(window), zstd.WithEncoderCRC(false))
		if err != nil {
			return err
		}
	}
	w.sum = 0
	w.zstd.Reset(to)
	_, err = io.WriteString(to, preamble)
	return err
}

// Write appends a frame, and does not retain the data.
func (w *FrameWriter) Write(kind Kind, key uint64, data []byte) error {
	if len(data) > kind.maxBytes() {
		return fmt.Errorf("a frame of kind %d has %d bytes, which exceeds the limit of %d", kind, len(data), kind.maxBytes())
	}
	w.sum = crc32.Update(w.sum, castagnoli, data)
	h := le.AppendUint64(append(make([]byte, 0, headerBytes), byte(kind)), key)
	h = le.AppendUint32(le.AppendUint32(h, uint32(len(data))), w.sum)
	if _, err := w.zstd.Write(le.AppendUint32(h, crc32.Checksum(h, castagnoli))); err != nil {
		return err
	}
	_, err := w.zstd.Write(data)
	return err
}

// WriteJSON appends a frame that holds v.
func (w *FrameWriter) WriteJSON(kind Kind, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.Write(kind, 0, data)
}

// Flush writes the buffered frames.
func (w *FrameWriter) Flush() error { return w.zstd.Flush() }

// End completes the stream.
func (w *FrameWriter) End(e End) error {
	if err := w.WriteJSON(KindEnd, e); err != nil {
		return err
	}
	return w.zstd.Close()
}

// FrameReader reads untrusted streams of frames, one after another. The zero value is ready for Begin.
type FrameReader struct {
	Memory *budget.Account // for frames above the usual size; may be nil

	zstd  *zstd.Decoder
	sum   uint32
	last  Kind
	small []byte
	held  int64
}

// Begin starts to read a stream.
func (r *FrameReader) Begin(from io.Reader) (err error) {
	var start [len(preamble)]byte
	if _, err := io.ReadFull(from, start[:]); err != nil {
		return brokenOff(err)
	}
	if string(start[:]) != preamble {
		return fmt.Errorf("%w: it starts with %q; check that the address is that of a Warren cluster with the same version", ErrMalformed, start)
	}
	if r.zstd == nil {
		r.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window))
		if err != nil {
			return err
		}
	}
	r.sum, r.last = 0, 0
	return r.zstd.Reset(struct{ io.Reader }{from}) // the decoder would decompress a bytes.Buffer at once, whatever its size
}

// Next returns the next frame once it is verified. The data is valid until the next call of Next or Release. A frame with a kind above
// highest, other than KindEnd, is refused before it is read.
func (r *FrameReader) Next(ctx context.Context, highest Kind) (Frame, error) {
	r.Release()
	var h [headerBytes]byte
	if _, err := io.ReadFull(r.zstd, h[:]); err != nil {
		return Frame{}, brokenOff(err)
	}
	f, size := Frame{Kind: Kind(h[0]), Key: le.Uint64(h[1:])}, int64(le.Uint32(h[9:]))
	switch {
	case crc32.Checksum(h[:headerBytes-4], castagnoli) != le.Uint32(h[headerBytes-4:]):
		return Frame{}, fmt.Errorf("%w: checksum mismatch in a frame's header", ErrMalformed)
	case f.Kind < max(r.last, KindAsk) || (f.Kind > highest && f.Kind != KindEnd):
		return Frame{}, fmt.Errorf("%w: unexpected frame of kind %d", ErrMalformed, f.Kind)
	case size > int64(f.Kind.maxBytes()):
		return Frame{}, fmt.Errorf("%w: a frame of %d bytes exceeds the limit of %d", ErrMalformed, size, f.Kind.maxBytes())
	}
	var err error
	if f.Data, err = r.buffer(ctx, size); err != nil {
		return Frame{}, err
	}
	if _, err := io.ReadFull(r.zstd, f.Data); err != nil {
		return Frame{}, brokenOff(err)
	}
	r.sum, r.last = crc32.Update(r.sum, castagnoli, f.Data), f.Kind
	if r.sum != le.Uint32(h[13:]) {
		return Frame{}, fmt.Errorf("%w: checksum mismatch in a frame", ErrMalformed)
	}
	return f, nil
}

func (r *FrameReader) buffer(ctx context.Context, size int64) ([]byte, error) {
	if size <= 2*PieceBytes {
		if int64(cap(r.small)) < size {
			r.small = make([]byte, min(2*size, 2*PieceBytes))
		}
		return r.small[:size], nil
	}
	if err := r.Memory.Acquire(ctx, size); err != nil {
		return nil, err
	}
	r.held = size
	return make([]byte, size), nil
}

// Release returns the memory of the last frame.
func (r *FrameReader) Release() {
	if r.held > 0 {
		r.Memory.Release(r.held)
		r.held = 0
	}
}

func brokenOff(err error) error {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("the data from the other cluster broke off: %w", err)
}
