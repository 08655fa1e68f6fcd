package frame

import "strconv"

// Heartbeat is sent by a peer that has no frame to send.
const Heartbeat = "\n"

// Text is the name or the value of a header.
type Text interface{ ~string | ~[]byte }

// AppendCommand begins a frame.
func AppendCommand(dst []byte, command string) []byte {
	return append(append(dst, command...), '\n')
}

// Classes of bytes that cannot appear unescaped in a header.
const (
	nul       = 1 << iota
	lineEnd   // escaped in every version
	colon     // always escaped in names; also in values since STOMP 1.1
	backslash // escaped since STOMP 1.1
)

var classes = [256]uint8{0: nul, '\n': lineEnd, '\r': lineEnd, ':': colon, '\\': backslash}

// AppendHeader appends a header. Pass V10 for a CONNECTED frame, because its headers are never escaped.
//
// A name or value can never terminate the header or the frame early. STOMP 1.0 defines no escape sequences, so for that version
// AppendHeader borrows the 1.2 escapes. It applies them only to line endings and to colons in names. A header containing NUL is omitted,
// because no version can encode NUL.
func AppendHeader[N, V Text](dst []byte, v Version, name N, value V) []byte {
	inName, inValue := uint8(lineEnd|colon), uint8(lineEnd)
	if v > V10 {
		inName, inValue = lineEnd|colon|backslash, lineEnd|colon|backslash
	}
	start := len(dst)
	dst, ok := appendEscaped(dst, name, inName)
	if ok {
		dst, ok = appendEscaped(append(dst, ':'), value, inValue)
	}
	if !ok {
		return dst[:start]
	}
	return append(dst, '\n')
}

func appendEscaped[T Text](dst []byte, s T, escaped uint8) (_ []byte, ok bool) {
	from := 0
	for i := range len(s) {
		if classes[s[i]]&(escaped|nul) == 0 {
			continue
		}
		c := s[i]
		switch c {
		case 0:
			return dst, false
		case '\n':
			c = 'n'
		case '\r':
			c = 'r'
		case ':':
			c = 'c'
		}
		dst = append(append(dst, s[from:i]...), '\\', c)
		from = i + 1
	}
	return append(dst, s[from:]...), true
}

// End is the frame terminator. As in RabbitMQ, a line feed follows the NUL.
const End = "\x00\n"

// EndHeaders terminates the header section. For a nonempty body, it first appends a content-length header.
func EndHeaders(dst []byte, bodySize int) []byte {
	if bodySize > 0 {
		dst = append(strconv.AppendInt(append(dst, "content-length:"...), int64(bodySize), 10), '\n')
	}
	return append(dst, '\n')
}

// AppendBody ends the headers, appends the body and ends the frame.
func AppendBody[T Text](dst []byte, body T) []byte {
	return append(append(EndHeaders(dst, len(body)), body...), End...)
}
