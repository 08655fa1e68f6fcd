package wire

import (
	"encoding/binary"
	"fmt"
	"io"
)

const (
	readBufferMin = 4 << 10  // for a new or idle connection
	readBufferMax = 64 << 10 // for a busy connection; exceeded only to fit a larger frame
	quietReads    = 16       // after this many consecutive reads that fill under 25% of the buffer, it is halved when next empty
	emptyReadsMax = 100      // give up after this many reads that return neither data nor an error

	// frameSizeFudge is the number of bytes by which a frame may exceed frame-max. RabbitMQ has the same tolerance, because clients often
	// forget the frame overhead.
	frameSizeFudge = FrameOverhead
)

// Reader reads frames into a buffer that grows and shrinks with the traffic. It is not safe for concurrent use.
type Reader struct {
	// ResizeReadAhead, if set, is called with the buffer's current or planned size. If it returns false, the buffer grows only to fit
	// a frame, and the Reader reads so little past that frame that Shrink can release the buffer.
	ResizeReadAhead func(size int) bool

	src        io.Reader
	buf        []byte
	start, end int // buf[start:end] holds the unconsumed bytes
	payloadMax uint32
	filled     bool // whether the last read filled the buffer, which suggests more data is waiting
	quiet      int  // number of consecutive small reads; see quietReads
}

// NewReader returns a Reader that limits frame payloads to payloadMax bytes. The buffer is allocated on the first read.
func NewReader(src io.Reader, payloadMax uint32) *Reader {
	return &Reader{src: src, payloadMax: payloadMax}
}

// SetPayloadMax sets the payload limit for later frames. Pass frame-max minus FrameOverhead. The limit cannot be disabled.
func (r *Reader) SetPayloadMax(payloadMax uint32) { r.payloadMax = payloadMax }

// Buffered returns the number of bytes that have been read but not consumed.
func (r *Reader) Buffered() int { return r.end - r.start }

// Unread returns the buffered, unconsumed bytes. They are valid until the next read.
func (r *Reader) Unread() []byte { return r.buf[r.start:r.end] }

// CanShrink reports whether the buffer has grown, although the unconsumed bytes would fit into the smallest buffer.
func (r *Reader) CanShrink() bool { return len(r.buf) > readBufferMin && r.Buffered() < readBufferMin }

// Shrink returns to the smallest buffer if CanShrink is true. It keeps the unconsumed bytes.
func (r *Reader) Shrink() {
	if r.CanShrink() {
		r.move(readBufferMin)
		r.resizeReadAhead(readBufferMin)
		r.filled, r.quiet = false, 0
	}
}

// ReadGreeting reads the eight octets that open a connection.
func (r *Reader) ReadGreeting() (h [8]byte, err error) {
	if err := r.fill(len(h)); err != nil {
		return h, err
	}
	r.start += copy(h[:], r.buf[r.start:])
	return h, nil
}

// ReadFrame reads one frame. The payload is valid until the next call. At the end of input, ReadFrame returns io.EOF, or
// io.ErrUnexpectedEOF if a frame is incomplete. After an *Error, the Reader is unusable.
func (r *Reader) ReadFrame() (Frame, error) {
	if err := r.fill(frameHeaderSize); err != nil {
		return Frame{}, err
	}
	h := r.buf[r.start:]
	f := Frame{Type: h[0], Channel: binary.BigEndian.Uint16(h[1:])}
	size := binary.BigEndian.Uint32(h[3:])
	if uint64(size) > uint64(r.payloadMax)+frameSizeFudge { // reject an oversized frame before the buffer grows to hold it
		return Frame{}, frameFault(FrameError, f.Type, nil, fmt.Sprintf("{frame_too_large,%d,%d}", size, r.payloadMax))
	}
	whole := frameHeaderSize + int(size) + 1
	if err := r.fill(whole); err != nil {
		return Frame{}, noEOF(err)
	}
	whole += r.start
	f.Payload = r.buf[r.start+frameHeaderSize : whole-1 : whole-1]
	if end := r.buf[whole-1]; end != frameEnd {
		return Frame{}, frameFault(FrameError, f.Type, f.Payload, fmt.Sprintf("{invalid_frame_end_marker,%d}", end))
	}
	r.start = whole
	return f, f.check()
}

// Peek returns the next frame's channel and method without consuming the frame. The method is 0 for a non-method frame. Reading can
// continue after a temporary read error.
func (r *Reader) Peek() (channel uint16, method MethodKey, err error) {
	if err := r.fill(frameHeaderSize); err != nil {
		return 0, 0, err
	}
	h := r.buf[r.start:]
	channel = binary.BigEndian.Uint16(h[1:])
	if h[0] != FrameMethod || binary.BigEndian.Uint32(h[3:]) < methodHeaderSize {
		return channel, 0, nil
	}
	if err := r.fill(frameHeaderSize + methodHeaderSize); err != nil {
		return 0, 0, err
	}
	return channel, PeekMethod(r.buf[r.start+frameHeaderSize : r.end]), nil
}

// check rejects a frame that is invalid regardless of the connection's state.
func (f Frame) check() error {
	switch {
	case f.Type == FrameBody,
		f.Type == FrameMethod && len(f.Payload) >= methodHeaderSize,
		f.Type == FrameHeader && len(f.Payload) >= contentHeaderSize:
		return nil
	case f.Type == FrameHeartbeat && len(f.Payload) == 0:
		if f.Channel != 0 {
			return frameFault(UnexpectedFrame, f.Type, f.Payload, "")
		}
		return nil
	}
	return frameFault(FrameError, f.Type, f.Payload, "unknown_frame")
}

// fill reads until at least n unconsumed bytes are buffered.
func (r *Reader) fill(n int) error {
	if r.end-r.start >= n {
		return nil
	}
	r.prepare()
	for empty := 0; r.end-r.start < n; {
		if r.end == len(r.buf) {
			r.makeRoom()
		}
		limit := len(r.buf)
		granted := r.resizeReadAhead(limit)
		if !granted {
			limit = min(limit, r.start+n+readBufferMin-1)
		}
		got, err := r.src.Read(r.buf[r.end:limit])
		r.end += got
		r.filled = r.end == len(r.buf)
		if r.end <= len(r.buf)/4 {
			r.quiet++
		} else {
			r.quiet = 0
		}
		switch {
		case r.end-r.start >= n: // enough bytes have arrived, so ignore err for now; the next read will report it again
		case err == io.EOF && r.end > r.start:
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		case got > 0:
			empty = 0
		default:
			empty++
			if empty == emptyReadsMax {
				return io.ErrNoProgress
			}
		}
	}
	return nil
}

// prepare moves the unconsumed bytes to the front of the buffer, and adapts the buffer's size to recent traffic.
func (r *Reader) prepare() {
	size := len(r.buf)
	switch {
	case r.filled && size < readBufferMax:
		larger := min(2*size, readBufferMax)
		granted := r.resizeReadAhead(larger)
		if granted {
			size = larger
		}
	case r.start == r.end && r.quiet >= quietReads && size > readBufferMin:
		size = max(size/2, readBufferMin)
		r.quiet = 0
	}
	r.move(size)
}

func (r *Reader) resizeReadAhead(size int) bool {
	return r.ResizeReadAhead == nil || r.ResizeReadAhead(size)
}

// makeRoom doubles the buffer when it fills up mid-frame. It does not grow straight to the size in the frame header, so that a client
// cannot force a large allocation without sending the data.
func (r *Reader) makeRoom() { r.move(max(readBufferMin, 2*len(r.buf))) }

// move puts the unread octets at the front of a buffer of the given size.
func (r *Reader) move(size int) {
	to := r.buf
	if size != len(r.buf) {
		to = make([]byte, size)
	}
	r.end = copy(to, r.buf[r.start:r.end])
	r.start, r.buf = 0, to
}

// noEOF converts io.EOF to io.ErrUnexpectedEOF, for reads inside a frame.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
