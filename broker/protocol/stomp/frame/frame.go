// Package frame encodes and decodes STOMP 1.0, 1.1 and 1.2 frames.
//
// The package has no sockets, goroutines or broker state. A Reader allocates memory only as bytes arrive. A peer cannot cause an allocation
// just by announcing a length.
package frame

// Version is a protocol version.
type Version uint8

// The supported versions, in ascending order.
const (
	V10 Version = iota
	V11
	V12
)

// String returns the version as it appears in headers.
func (v Version) String() string { return [...]string{"1.0", "1.1", "1.2"}[v] }

// Header is one header, with its escape sequences decoded.
type Header struct{ Name, Value []byte }

// Frame is a decoded frame. If a header is repeated, only the first occurrence is kept.
type Frame struct {
	Command []byte
	Headers []Header
	Body    []byte
}

// IsConnect reports whether f is CONNECT or its synonym STOMP.
func (f *Frame) IsConnect() bool { return isConnect(f.Command) }

func isConnect(command []byte) bool {
	return string(command) == "CONNECT" || string(command) == "STOMP"
}

// Header returns the value of the named header.
func (f *Frame) Header(name string) (value []byte, ok bool) {
	for i := range f.Headers {
		if string(f.Headers[i].Name) == name {
			return f.Headers[i].Value, true
		}
	}
	return nil, false
}
