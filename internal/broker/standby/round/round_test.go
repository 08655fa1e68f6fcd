package round

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

func encode(tb testing.TB, frames ...Frame) []byte {
	tb.Helper()
	var w FrameWriter
	var b bytes.Buffer
	err := w.Begin(&b)
	for _, f := range frames {
		err = errors.Join(err, w.Write(f.Kind, f.Key, f.Data))
	}
	if err := errors.Join(err, w.End(End{Complete: true})); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

// decode returns the frames before the end or the first error.
func decode(tb testing.TB, r *FrameReader, stream []byte, highest Kind) (frames []Frame, err error) {
	defer r.Release()
	for err = r.Begin(bytes.NewReader(stream)); err == nil; {
		var f Frame
		if f, err = r.Next(tb.Context(), highest); err != nil || f.Kind == KindEnd {
			break
		}
		frames = append(frames, Frame{f.Kind, f.Key, bytes.Clone(f.Data)})
	}
	return frames, err
}

var sample = []Frame{{KindHeader, 0, []byte("{}")}, {KindAddition, 7, []byte("first")}, {KindAddition, 8, []byte("second")}, {KindRemoval, 7, []byte("x")}}

func TestDamagedStreamsYieldOnlyIntactFrames(t *testing.T) {
	stream, r := encode(t, sample...), new(FrameReader)
	if got, err := decode(t, r, stream, KindRemoval); err != nil || !reflect.DeepEqual(got, sample) {
		t.Fatalf("got %v, %v", got, err)
	}
	for i := range stream {
		flipped := bytes.Clone(stream)
		flipped[i] ^= 0x10
		for _, damaged := range [][]byte{stream[:i], flipped} {
			got, err := decode(t, r, damaged, KindRemoval)
			if (err == nil && len(got) != len(sample)) || (len(got) > 0 && !reflect.DeepEqual(got, sample[:len(got)])) {
				t.Fatalf("damage at byte %d: got %v, %v", i, got, err)
			}
		}
	}
}

func TestFramesMustBeInOrder(t *testing.T) {
	got, err := decode(t, new(FrameReader), encode(t, sample[3], sample[1]), KindRemoval)
	if !errors.Is(err, ErrMalformed) || len(got) != 1 {
		t.Errorf("an addition after a removal: got %v, %v", got, err)
	}
	if _, err := decode(t, new(FrameReader), encode(t, sample[1]), KindCursor); !errors.Is(err, ErrMalformed) {
		t.Errorf("an addition in a request: %v", err)
	}
}

func TestALargeFrameIsChargedUntilTheNext(t *testing.T) {
	const size = 4 * PieceBytes
	r := &FrameReader{Memory: budget.New(64<<20).Account(budget.Receiving, "")}
	if err := r.Begin(bytes.NewReader(encode(t, Frame{KindAddition, 1, make([]byte, size)}))); err != nil {
		t.Fatal(err)
	}
	for _, want := range []int64{size, 0} {
		if _, err := r.Next(t.Context(), KindRemoval); err != nil || r.Memory.Held() != want {
			t.Errorf("holds %d bytes, want %d (%v)", r.Memory.Held(), want, err)
		}
	}
}

func encodeRequest(tb testing.TB, queues int) (*Request, []byte) {
	request := &Request{Ask: Ask{Pair: "p", Generation: 3, Since: map[uint64]uint64{1: 9}}, Cursors: [][]byte{{1}, {2, 3}}}
	for i := range uint64(queues) {
		p := queue.Position{Next: i << 30, Scheduled: i, DeadLetter: 2, Rest: []byte{byte(i)}}
		request.Positions = append(request.Positions, QueuePosition{Queue: queue.ID(i + 1), Position: p})
	}
	var b bytes.Buffer
	if err := new(FrameWriter).WriteRequest(&b, request); err != nil {
		tb.Fatal(err)
	}
	return request, b.Bytes()
}

func TestARequestReservesItsMemory(t *testing.T) {
	const queues = 50_000
	want, stream := encodeRequest(t, queues)
	reserved := int64(0)
	got, err := new(FrameReader).ReadRequest(t.Context(), bytes.NewReader(stream), func(n int64) error { reserved += n; return nil })
	if err != nil || !reflect.DeepEqual(got, want) || reserved < queues*PositionBytes {
		t.Fatalf("the request has changed, or reserved only %d bytes (%v)", reserved, err)
	}
	full := errors.New("full")
	if _, err := new(FrameReader).ReadRequest(t.Context(), bytes.NewReader(stream), func(int64) error { return full }); err != full {
		t.Errorf("without memory: %v", err)
	}
}

// The checksums would stop most inputs, so the input is also read as the data of a valid frame.
func FuzzRequest(f *testing.F) {
	_, stream := encodeRequest(f, 3)
	f.Add(stream)
	f.Add([]byte{1, 2, 3, 4, 1, 9})
	r := new(FrameReader)
	f.Fuzz(func(t *testing.T, data []byte) {
		ask := Frame{KindAsk, 0, []byte("{}")}
		for _, stream := range [][]byte{data, encode(t, ask, Frame{KindPositions, 0, data[:min(len(data), MaxCursorBytes)]})} {
			reserved := int64(0)
			request, err := r.ReadRequest(t.Context(), bytes.NewReader(stream), func(n int64) error { reserved += n; return nil })
			if err == nil && int64(len(request.Positions))*PositionBytes > reserved {
				t.Errorf("%d positions for %d reserved bytes", len(request.Positions), reserved)
			}
		}
	})
}
