package wire10

import (
	"errors"
	"io"
	"slices"
)

// The protocol headers that begin each layer of a connection.
const (
	HeaderAMQP = "AMQP\x00\x01\x00\x00"
	HeaderTLS  = "AMQP\x02\x01\x00\x00"
	HeaderSASL = "AMQP\x03\x01\x00\x00"
)

const (
	// FrameHeaderSize is the size of a frame without a body.
	FrameHeaderSize = 8
	// MinMaxFrameSize is the frame size that every peer must accept.
	MinMaxFrameSize = 512
)

// The frame types.
const (
	FrameAMQP uint8 = 0
	FrameSASL uint8 = 1
)

// Frame is an AMQP 1.0 frame. The extended header is not kept. A frame with an empty body is a heartbeat.
type Frame struct {
	Type    uint8
	Channel uint16
	Body    []byte
}

// frameSize validates a frame header.
func frameSize(header []byte, maxSize uint32) (int, error) {
	size, offset := be.Uint32(header), 4*uint32(header[4])
	switch {
	case size > maxSize || int(size) < 0:
		return 0, Errorf(FramingError, "frame size (%d bytes) > maximum frame size (%d bytes)", size, maxSize)
	case offset < FrameHeaderSize || offset > size:
		return 0, Errorf(FramingError, "invalid data offset (%d bytes) in a frame of %d bytes", offset, size)
	case header[5] > FrameSASL:
		return 0, Errorf(FramingError, "unknown frame type %d", header[5])
	}
	return int(size), nil
}

func frameOf(b []byte) Frame {
	return Frame{Type: b[5], Channel: be.Uint16(b[6:]), Body: b[4*int(b[4]) : len(b) : len(b)]}
}

// ParseFrame returns the first frame in b and the frame's size. The size is 0 if the frame is incomplete. The body points into b.
func ParseFrame(b []byte, maxSize uint32) (f Frame, n int, err error) {
	if len(b) < FrameHeaderSize {
		return Frame{}, 0, nil
	}
	if n, err = frameSize(b, maxSize); err != nil || n > len(b) {
		return Frame{}, 0, err
	}
	return frameOf(b[:n]), n, nil
}

// Reader reads frames from an io.Reader. It never reads past the end of the current frame.
type Reader struct {
	// MaxSize is the size of the largest frame accepted. It may change between frames.
	MaxSize uint32

	r   io.Reader
	buf []byte
}

// NewReader returns a Reader for r. Each frame takes at least two reads, so r should be buffered.
func NewReader(r io.Reader, maxSize uint32) *Reader {
	return &Reader{MaxSize: maxSize, r: r, buf: make([]byte, MinMaxFrameSize)}
}

// Next returns the next frame. The body is valid until the next call. The error is io.EOF only if the input ends between frames.
func (r *Reader) Next() (Frame, error) {
	r.buf = r.buf[:FrameHeaderSize]
	if _, err := io.ReadFull(r.r, r.buf); err != nil {
		return Frame{}, err
	}
	size, err := frameSize(r.buf, r.MaxSize)
	if err != nil {
		return Frame{}, err
	}
	// Grow the buffer as bytes arrive, so that a header alone cannot force a large allocation.
	for have := len(r.buf); have < size; have = len(r.buf) {
		want := min(size, max(cap(r.buf), 4*have))
		r.buf = slices.Grow(r.buf, want-have)[:want]
		if _, err := io.ReadFull(r.r, r.buf[have:]); errors.Is(err, io.EOF) {
			return Frame{}, io.ErrUnexpectedEOF
		} else if err != nil {
			return Frame{}, err
		}
	}
	return frameOf(r.buf), nil
}

// BeginFrame begins a frame. The caller appends the body and passes mark to EndFrame.
func BeginFrame(dst []byte, typ uint8, channel uint16) (out []byte, mark int) {
	return append(dst, 0, 0, 0, 0, FrameHeaderSize/4, typ, byte(channel>>8), byte(channel)), len(dst)
}

// EndFrame completes a frame.
func EndFrame(dst []byte, mark int) []byte {
	be.PutUint32(dst[mark:], uint32(len(dst)-mark))
	return dst
}

// AppendFrame appends an AMQP or SASL frame for p, or a heartbeat if p is nil. Passing p as an interface makes it escape to the heap, so
// hot paths should use BeginFrame and EndFrame instead.
func AppendFrame(dst []byte, channel uint16, p Performative, payload ...[]byte) []byte {
	typ := FrameAMQP
	if p != nil && p.Code() >= CodeSASLMechanisms {
		typ = FrameSASL
	}
	dst, mark := BeginFrame(dst, typ, channel)
	if p != nil {
		dst = p.Append(dst)
	}
	for _, part := range payload {
		dst = append(dst, part...)
	}
	return EndFrame(dst, mark)
}

// Performative is the body of an AMQP or SASL frame. The decoder fills in the standard's default values. The encoder writes an empty
// optional string as null.
type Performative interface {
	// Append appends the encoded performative.
	Append(dst []byte) []byte
	// Code returns the numeric descriptor.
	Code() uint64
}

// Decoder decodes frame bodies. The zero value is ready to use.
type Decoder struct {
	transfer    Transfer
	flow        Flow
	disposition Disposition
	elements    int
}

// Elements returns the number of list, map and array elements copied by the last successful Decode. Use it to estimate the memory of the
// result. The frame size alone is too low an estimate, because a decoded element is larger than its encoding.
func (d *Decoder) Elements() int { return d.elements }

// Decode decodes one frame body with a new Decoder.
func Decode(body []byte) (p Performative, payload []byte, err error) {
	return new(Decoder).Decode(body)
}

// Decode decodes a frame body. A returned *Transfer, *Flow or *Disposition belongs to d and is valid until the next call. A transfer's
// delivery tag and payload point into the body. All other data is copied. Only a transfer may have a payload.
func (d *Decoder) Decode(body []byte) (p Performative, payload []byte, err error) {
	raw, payload, err := Split(body)
	if err != nil {
		return nil, nil, err
	}
	f := openFields(raw)
	budget := f.budget
	switch f.code {
	case CodeTransfer:
		d.transfer = f.transfer()
		p = &d.transfer
	case CodeFlow:
		d.flow = f.flow()
		p = &d.flow
	case CodeDisposition:
		d.disposition = f.disposition()
		p = &d.disposition
	case CodeOpen:
		p = f.openFrame()
	case CodeBegin:
		p = f.begin()
	case CodeAttach:
		p = f.attach()
	case CodeDetach:
		p = &Detach{Handle: f.must("handle").uint().Value, Closed: f.flag(), Error: f.error()}
	case CodeEnd:
		p = &End{Error: f.error()}
	case CodeClose:
		p = &Close{Error: f.error()}
	default:
		p = f.sasl()
	}
	if len(payload) > 0 && f.code != CodeTransfer {
		f.fail(DecodeError, "%d unexpected bytes after %s", len(payload), Name(f.code))
	}
	if f.err != nil {
		return nil, nil, f.err
	}
	d.elements = int(budget - f.budget)
	return p, payload, nil
}
