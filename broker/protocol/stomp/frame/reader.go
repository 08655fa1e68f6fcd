package frame

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"strconv"
)

// These limits apply to every frame, in addition to Reader.MaxSize.
const (
	MaxHeaders  = 256      // repeated headers included
	MaxLineSize = 64 << 10 // limit for the encoded command or one header
)

const (
	minBuffer = 1 << 10
	// idleBuffer is the largest buffer that Shrink keeps.
	idleBuffer = 4 << 10
	// waitBuffer is the buffer size at which a frame with a large content-length waits for its memory.
	waitBuffer = 16 << 10
	// readAheadBuffer is the maximum buffer size for read-ahead. The buffer exceeds this size only to fit a larger frame.
	readAheadBuffer = 64 << 10
	// keptBuffer is the largest buffer size kept between back-to-back frames.
	keptBuffer = 256 << 10
)

// Error reports a frame that is malformed or exceeds a limit.
type Error struct {
	TooLarge bool // a limit was exceeded
	Text     string

	unquoted string // Text without the input that it quotes; "" if it quotes none
}

// WithoutInput returns the error with a text that quotes no input. Use it before login, when a line may hold a password.
func (e *Error) WithoutInput() *Error {
	return &Error{TooLarge: e.TooLarge, Text: cmp.Or(e.unquoted, e.Text)}
}

func (e *Error) Error() string { return e.Text }

func malformed(format string, args ...any) error {
	return &Error{Text: fmt.Sprintf(format, args...)}
}

// malformedPart returns an error about a part of a frame. It identifies the part by its kind and text, or only by its position.
func malformedPart(kind string, text []byte, position, fault string) error {
	return &Error{Text: fmt.Sprintf("%s %.64q %s", kind, text, fault), unquoted: position + " " + fault}
}

func tooLarge(format string, args ...any) error {
	return &Error{TooLarge: true, Text: fmt.Sprintf(format, args...)}
}

type phase uint8

const (
	betweenFrames phase = iota
	inCommand
	inHeaders
	inBody
)

// span locates a part of the current frame. Offsets count from the start of
// the frame, so they stay valid when the frame moves to another buffer.
type span struct{ from, to int }

// Reader decodes the frames of a byte stream.
type Reader struct {
	// MaxSize limits the size of a frame, measured from the command to the final NUL.
	MaxSize int
	// Version decides whether headers have escape sequences. Like MaxSize, it
	// may change between frames.
	Version Version
	// Reserve, if set, is called before each read. Its argument is the buffer capacity needed for a large frame, or 0 if the normal buffer
	// is enough. Reserve may block. If it fails, Next returns the error.
	Reserve func(capacity int) error
	// ResizeReadAhead, if set, is called with the current or planned size of the normal buffer. If it returns false, the buffer grows
	// only to fit a frame.
	ResizeReadAhead func(size int) bool

	src     io.Reader
	buf     []byte // buf[start:] holds the unconsumed input
	start   int
	filled  bool  // the last read filled the buffer
	readErr error // deferred error from a read that also returned data
	err     error // permanent parse error, of type *Error

	// The parser's position in the current frame.
	phase      phase
	parsed     int // bytes of complete lines
	searched   int // number of bytes already searched for the next delimiter
	command    span
	headers    [][2]span // name and value
	lines      int       // number of header lines, including repeated headers
	bodyLength int       // from content-length; negative if absent

	frame Frame
}

// NewReader returns a Reader for STOMP 1.0 frames of at most maxSize bytes.
func NewReader(src io.Reader, maxSize int) *Reader {
	return &Reader{src: src, MaxSize: maxSize}
}

// Next returns the next frame, skipping heartbeats. The frame is valid until the following call.
//
// After a timeout or another error from the underlying reader, calling Next again resumes the frame. An *Error is permanent. It is returned
// with a partial frame, which holds the command and headers decoded so far.
func (r *Reader) Next() (*Frame, error) {
	for r.err == nil {
		body, complete, err := r.parse()
		switch {
		case err != nil:
			r.err = err
		case complete:
			f := r.view(body)
			r.start += body.to + 1
			r.phase = betweenFrames
			return f, nil
		default:
			if err := r.fill(); err != nil {
				return nil, err
			}
		}
	}
	return r.view(span{}), r.err
}

// Drained reports whether nothing but line ends has arrived after the last frame.
func (r *Reader) Drained() bool { return len(bytes.Trim(r.buf[r.start:], "\r\n")) == 0 }

// CanShrink reports whether the buffer has grown beyond the size for an idle connection and is now empty.
func (r *Reader) CanShrink() bool { return cap(r.buf) > idleBuffer && r.start == len(r.buf) }

// Shrink releases the buffer if CanShrink is true. The source may call it during a Read that returns no data.
func (r *Reader) Shrink() {
	if r.CanShrink() {
		r.buf, r.start, r.filled = nil, 0, false
		r.command, r.headers, r.frame = span{}, nil, Frame{}
	}
}

// Partial returns the number of bytes received for the current incomplete frame.
func (r *Reader) Partial() int {
	if r.phase == betweenFrames {
		return 0
	}
	return len(r.buf) - r.start
}

func (r *Reader) bytes(s span) []byte { return r.buf[r.start+s.from : r.start+s.to : r.start+s.to] }

func (r *Reader) view(body span) *Frame {
	f := &r.frame
	f.Command, f.Headers, f.Body = r.bytes(r.command), f.Headers[:0], r.bytes(body)
	for _, h := range r.headers {
		f.Headers = append(f.Headers, Header{r.bytes(h[0]), r.bytes(h[1])})
	}
	return f
}

// parse continues parsing the buffered input. It examines each byte only once.
func (r *Reader) parse() (body span, complete bool, err error) {
	if r.phase == betweenFrames && !r.beginFrame() {
		return span{}, false, nil
	}
	data := r.buf[r.start:]
	data = data[:min(len(data), r.MaxSize)]
	for r.phase != inBody {
		line, ok, err := r.nextLine(data)
		if err == nil && ok {
			err = r.parseLine(line)
		}
		if err != nil {
			return span{}, false, err
		}
		if !ok {
			break
		}
	}
	if r.phase == inBody {
		if body, complete, err = r.findBody(data); complete || err != nil {
			return body, complete, err
		}
	}
	if len(data) == r.MaxSize {
		err = tooLarge("the frame exceeds the limit of %d bytes", r.MaxSize)
	}
	return span{}, false, err
}

// beginFrame skips line endings and NUL bytes, and reports whether a frame follows.
func (r *Reader) beginFrame() bool {
	for ; r.start < len(r.buf); r.start++ {
		if c := r.buf[r.start]; c != '\n' && c != '\r' && c != 0 {
			r.phase, r.parsed, r.searched, r.lines = inCommand, 0, 0, 0
			r.command, r.headers = span{}, r.headers[:0]
			return true
		}
	}
	return false
}

// nextLine returns the next complete line without its LF or CRLF.
func (r *Reader) nextLine(data []byte) (line span, ok bool, err error) {
	fresh := data[r.searched:min(len(data), r.parsed+MaxLineSize)]
	end := bytes.IndexByte(fresh, '\n')
	if end >= 0 {
		fresh = fresh[:end]
	}
	if bytes.IndexByte(fresh, 0) >= 0 {
		return span{}, false, malformed("the frame ends before the empty line that must follow its headers")
	}
	r.searched += len(fresh)
	if end < 0 {
		if r.searched-r.parsed == MaxLineSize {
			err = tooLarge("a command or header line exceeds the limit of %d bytes", MaxLineSize)
		}
		return span{}, false, err
	}
	line = span{r.parsed, r.searched}
	r.searched++
	r.parsed = r.searched
	if line.to > line.from && data[line.to-1] == '\r' {
		line.to--
	}
	if bytes.IndexByte(r.bytes(line), '\r') >= 0 {
		return span{}, false, malformedPart("the line", r.bytes(line), "a command or header line", "contains a carriage return")
	}
	return line, true, nil
}

func (r *Reader) parseLine(line span) error {
	switch {
	case r.phase == inCommand:
		r.command, r.phase = line, inHeaders
		return nil
	case line.from == line.to:
		r.phase = inBody
		return r.parseContentLength()
	}
	r.lines++
	if r.lines > MaxHeaders {
		return tooLarge("the frame exceeds the limit of %d headers", MaxHeaders)
	}
	colon := bytes.IndexByte(r.bytes(line), ':')
	if colon < 0 {
		return malformedPart("the header", r.bytes(line), "header "+strconv.Itoa(r.lines), "has no colon")
	}
	name, value := span{line.from, line.from + colon}, span{line.from + colon + 1, line.to}
	switch {
	case isConnect(r.bytes(r.command)): // CONNECT headers are never escaped, and the version is not negotiated yet
	case r.Version > V10:
		if !r.unescape(&name) || !r.unescape(&value) {
			return malformed(`header %d has an undefined escape sequence; use only \n, \r, \c and \\`, r.lines)
		}
	default:
		value.from = value.to - len(bytes.TrimLeft(r.bytes(value), " "))
	}
	if _, repeated := r.header(r.bytes(name)); !repeated {
		r.headers = append(r.headers, [2]span{name, value})
	}
	return nil
}

func (r *Reader) header(name []byte) ([]byte, bool) {
	for _, h := range r.headers {
		if bytes.Equal(r.bytes(h[0]), name) {
			return r.bytes(h[1]), true
		}
	}
	return nil, false
}

// Unescape decodes the escape sequences in a header value of CONNECT or STOMP, which the Reader leaves as they are. A value with an
// undefined sequence was not escaped, and is returned unchanged.
func Unescape(value string) string {
	r, s := Reader{buf: []byte(value)}, span{0, len(value)}
	if !r.unescape(&s) {
		return value
	}
	return string(r.bytes(s))
}

// unescape decodes s in place and shortens it.
func (r *Reader) unescape(s *span) bool {
	b := r.bytes(*s)
	n := bytes.IndexByte(b, '\\')
	if n < 0 {
		return true
	}
	for i := n; i < len(b); i, n = i+1, n+1 {
		c := b[i]
		if c == '\\' {
			i++
			if i == len(b) {
				return false
			}
			switch b[i] {
			case 'n':
				c = '\n'
			case 'r':
				c = '\r'
			case 'c':
				c = ':'
			case '\\':
			default:
				return false
			}
		}
		b[n] = c
	}
	s.to = s.from + n
	return true
}

// parseContentLength honors content-length only on SEND, the only client frame with a body. Some clients send an incorrect
// content-length on other frames.
func (r *Reader) parseContentLength() error {
	r.bodyLength = -1
	if string(r.bytes(r.command)) != "SEND" {
		return nil
	}
	value, ok := r.header([]byte("content-length"))
	if !ok {
		return nil
	}
	n, err := strconv.ParseUint(string(bytes.Trim(value, " ")), 10, 63)
	switch {
	case err != nil:
		return malformedPart("content-length", value, "content-length", "is not a number of bytes")
	case int64(n) >= int64(r.MaxSize-r.parsed):
		return tooLarge("a frame with content-length %d exceeds the limit of %d bytes", n, r.MaxSize)
	}
	r.bodyLength = int(n)
	return nil
}

func (r *Reader) findBody(data []byte) (body span, complete bool, err error) {
	if r.bodyLength >= 0 {
		end := r.parsed + r.bodyLength
		if end < len(data) && data[end] != 0 {
			return span{}, false, malformed("no NUL follows the %d bytes that content-length announces", r.bodyLength)
		}
		return span{r.parsed, end}, end < len(data), nil
	}
	if i := bytes.IndexByte(data[r.searched:], 0); i >= 0 {
		return span{r.parsed, r.searched + i}, true, nil
	}
	r.searched = len(data)
	return span{}, false, nil
}

// fill reads once from the source.
func (r *Reader) fill() error {
	err := r.readErr
	r.readErr = nil
	if err == nil {
		err = r.makeRoom()
	}
	if err == nil {
		var n int
		n, err = r.src.Read(r.buf[len(r.buf):min(cap(r.buf), len(r.buf)+keptBuffer)])
		r.buf = r.buf[:len(r.buf)+n]
		if n > 0 {
			r.filled, r.readErr = len(r.buf) == cap(r.buf), err
			return nil
		}
	}
	if err == io.EOF && r.phase != betweenFrames {
		return io.ErrUnexpectedEOF
	}
	return err
}

// makeRoom moves the incomplete frame to the start of a buffer with free space.
func (r *Reader) makeRoom() error {
	rest := r.buf[r.start:]
	size := r.bufferSize(len(rest))
	if r.ResizeReadAhead != nil && size <= readAheadBuffer {
		granted := r.ResizeReadAhead(size)
		if !granted && len(rest) < cap(r.buf) {
			size = min(size, cap(r.buf))
		}
	}
	if err := r.reserve(size); err != nil {
		return err
	}
	switch {
	case size != cap(r.buf):
		r.buf = append(make([]byte, 0, size), rest...)
		r.frame = Frame{} // the previous frame would keep the old buffer alive
	case r.start > 0:
		r.buf = r.buf[:copy(r.buf, rest)]
	}
	r.start, r.filled = 0, false
	return nil
}

// bufferSize returns the buffer size for the next read. The buffer grows only after data has filled it.
func (r *Reader) bufferSize(unread int) int {
	size := max(cap(r.buf), minBuffer)
	large := r.Reserve != nil && r.bodyLength >= readAheadBuffer // between frames, this describes the previous frame
	full := unread == size || (r.filled && size < readAheadBuffer)
	switch {
	case large && full && size >= waitBuffer && r.phase == inBody && r.bodyLength >= 2*size:
		return r.parsed + r.bodyLength + 1 // reserve the whole frame now, to avoid waiting for memory later with a larger buffer
	case unread == size:
		return min(2*size, r.MaxSize)
	case r.filled && size < readAheadBuffer:
		return 2 * size
	case unread == 0 && large:
		return min(size, waitBuffer) // the next frame is probably large too
	case unread == 0:
		return min(size, readAheadBuffer)
	case r.start > 0 && unread < keptBuffer:
		return min(size, keptBuffer)
	}
	return size
}

func (r *Reader) reserve(size int) error {
	switch {
	case r.Reserve == nil:
		return nil
	case size <= readAheadBuffer:
		return r.Reserve(0)
	}
	return r.Reserve(size)
}
