package streamentry

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/warrenmq/warren/broker/queue"
)

type framing struct {
	name   string
	codec  uint8
	writer func(w io.Writer, size int) io.WriteCloser
}

// wholeWriter encodes all of its input in one call when it is closed.
type wholeWriter struct {
	bytes.Buffer
	to     io.Writer
	encode func([]byte) []byte
}

func (w *wholeWriter) Close() error {
	_, err := w.to.Write(w.encode(w.Bytes()))
	return err
}

func whole(encode func([]byte) []byte) func(io.Writer, int) io.WriteCloser {
	return func(w io.Writer, _ int) io.WriteCloser { return &wholeWriter{to: w, encode: encode} }
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var framings = []framing{
	{"none", None, whole(bytes.Clone)},
	{"gzip", Gzip, func(w io.Writer, _ int) io.WriteCloser { return gzip.NewWriter(w) }},
	{"framed snappy", Snappy, func(w io.Writer, _ int) io.WriteCloser {
		return s2.NewWriter(w, s2.WriterSnappyCompat(), s2.WriterConcurrency(1))
	}},
	{"raw snappy", Snappy, whole(func(b []byte) []byte { return s2.EncodeSnappy(nil, b) })},
	{"lz4 as in Go", LZ4, func(w io.Writer, _ int) io.WriteCloser { return lz4.NewWriter(w) }},
	{"lz4 as in Java", LZ4, func(w io.Writer, size int) io.WriteCloser {
		z := lz4.NewWriter(w)
		return must(z, z.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.SizeOption(uint64(size)), lz4.ChecksumOption(false)))
	}},
	{"zstd", Zstd, func(w io.Writer, _ int) io.WriteCloser {
		return must(zstd.NewWriter(w, zstd.WithEncoderConcurrency(1)))
	}},
	{"zstd without a content size", Zstd, func(w io.Writer, _ int) io.WriteCloser {
		z := must(zstd.NewWriter(w, zstd.WithEncoderConcurrency(1)))
		return whole(func(b []byte) []byte {
			must(z.Write(b))
			must(0, errors.Join(z.Flush(), z.Close()))
			return nil
		})(w, 0)
	}},
}

func join(records ...[]byte) (b []byte) {
	for _, r := range records {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(r))), r...)
	}
	return b
}

func (f framing) batch(records ...[]byte) (queue.StreamEntry, []byte) {
	var out bytes.Buffer
	plain := join(records...)
	w := f.writer(&out, len(plain))
	must(w.Write(plain))
	must(0, w.Close())
	return queue.StreamEntry{Records: uint16(len(records)), Codec: f.codec, Uncompressed: uint32(len(plain))}, out.Bytes()
}

func TestValidate(t *testing.T) {
	large := bytes.Repeat([]byte("0123456789"), 30_000) // several blocks of every codec
	for _, f := range framings {
		valid, data := f.batch([]byte("a"), nil, large)
		for _, c := range []struct {
			name   string
			limits Limits
			change func(e *queue.StreamEntry, data *[]byte)
			want   error
		}{
			{"at both limits", Limits{int(valid.Uncompressed), len(large)}, func(*queue.StreamEntry, *[]byte) {}, nil},
			{"above the batch limit", Limits{Uncompressed: int(valid.Uncompressed) - 1}, func(*queue.StreamEntry, *[]byte) {}, ErrTooLarge},
			{"above the message limit", Limits{Message: len(large) - 1}, func(*queue.StreamEntry, *[]byte) {}, ErrTooLarge},
			{"above the default limit", Limits{}, func(e *queue.StreamEntry, _ *[]byte) { e.Uncompressed = DefaultUncompressed + 1 }, ErrTooLarge},
			{"size too low", Limits{}, func(e *queue.StreamEntry, _ *[]byte) { e.Uncompressed-- }, ErrInvalid},
			{"size too high", Limits{}, func(e *queue.StreamEntry, _ *[]byte) { e.Uncompressed++ }, ErrInvalid},
			{"output continues after valid records", Limits{}, func(e *queue.StreamEntry, _ *[]byte) { e.Records, e.Uncompressed = 2, 9 }, ErrInvalid},
			{"count too low", Limits{}, func(e *queue.StreamEntry, _ *[]byte) { e.Records-- }, ErrInvalid},
			{"count too high", Limits{}, func(e *queue.StreamEntry, _ *[]byte) { e.Records++ }, ErrInvalid},
			{"no records", Limits{}, func(e *queue.StreamEntry, _ *[]byte) { e.Records = 0 }, ErrInvalid},
			{"unknown codec", Limits{}, func(e *queue.StreamEntry, _ *[]byte) { e.Codec = 5 }, ErrInvalid},
			{"truncated", Limits{}, func(_ *queue.StreamEntry, data *[]byte) { *data = (*data)[:len(*data)-1] }, ErrInvalid},
			{"no data", Limits{}, func(_ *queue.StreamEntry, data *[]byte) { *data = nil }, ErrInvalid},
			{"after failures", Limits{}, func(*queue.StreamEntry, *[]byte) {}, nil},
		} {
			e, data := valid, data
			c.change(&e, &data)
			if err := c.limits.Validate(&e, data); !errors.Is(err, c.want) {
				t.Errorf("%s, %s: got %v, want %v", f.name, c.name, err, c.want)
			}
		}
	}
}

func TestUnderstatedSizeDoesNotAllocateTheRealSize(t *testing.T) {
	const size = 32 << 20
	zeros := make([]byte, size)
	for _, f := range framings[1:] {
		e, data := f.batch(zeros)
		e.Uncompressed = 1024
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := Limits{}.Validate(&e, data)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, ErrInvalid) || allocated > size/2 {
			t.Errorf("%s: allocated %d bytes, error %v", f.name, allocated, err)
		}
	}
}

// The memory budget covers only DecompressedSize. A tiny LZ4 frame may declare blocks of 4 MiB.
func TestDecodersNeedLittleMemoryBesidesTheOutput(t *testing.T) {
	for _, f := range framings[1:] {
		e, data := f.batch([]byte("a"))
		runtime.GC()
		runtime.GC() // the second cycle empties the pools
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := Limits{}.Validate(&e, data)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; err != nil || allocated > 512<<10 {
			t.Errorf("%s: allocated %d bytes, error %v", f.name, allocated, err)
		}
	}
}

func FuzzSubBatch(f *testing.F) {
	for _, fr := range framings {
		e, data := fr.batch(dataSection("first"), []byte("second"))
		f.Add(data, e.Codec, e.Records, e.Uncompressed)
	}
	f.Fuzz(func(t *testing.T, data []byte, codec uint8, records uint16, size uint32) {
		e := queue.StreamEntry{Records: records % 64, Codec: codec, Uncompressed: size % (1 << 20)}
		err := Limits{}.Validate(&e, data)
		var o Opener
		m := entryMessage(e, data)
		for i := range o.Load(&m) {
			if _, ok := o.seek(i); err == nil && !ok {
				t.Fatalf("record %d of a valid sub-batch cannot be read", i)
			}
			checkReadable(t, o.Record(i, "s"))
		}
	})
}
