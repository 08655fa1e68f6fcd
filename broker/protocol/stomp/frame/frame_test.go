package frame

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// stalling is a reader that alternates between returning a timeout and reading at most size bytes.
type stalling struct {
	data    []byte
	size    int
	stalled bool
}

func (s *stalling) Read(p []byte) (int, error) {
	if s.stalled = !s.stalled; s.stalled {
		return 0, os.ErrDeadlineExceeded
	}
	if len(s.data) == 0 {
		return 0, io.EOF
	}
	n := copy(p[:min(len(p), s.size)], s.data)
	s.data = s.data[n:]
	return n, nil
}

func show(f *Frame) string {
	s := string(f.Command)
	for _, h := range f.Headers {
		s += fmt.Sprintf("|%s=%s", h.Name, h.Value)
	}
	return s + "|" + string(f.Body)
}

// decode returns the frames read from src as strings. Any error except io.EOF is appended as the last element.
func decode(src io.Reader, v Version, maxSize int) (out []string) {
	r := NewReader(src, maxSize)
	r.Version = v
	for {
		switch f, err := r.Next(); {
		case err == nil:
			out = append(out, show(f))
		case err == io.EOF:
			return out
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return append(out, err.Error())
		}
	}
}

var decodeCases = []struct {
	name    string
	version Version
	in      string
	want    []string
}{
	{"a body ends at NUL", V12, "SEND\na:1\n\nx\ny\x00", []string{"SEND|a=1|x\ny"}},
	{"lines may end with CRLF", V12, "SEND\r\na:1\r\n\r\nx\r\n\x00", []string{"SEND|a=1|x\r\n"}},
	{"line ends and NULs between frames are skipped", V12, "\n\r\n\x00A\n\n\x00\n\x00\nB\n\n\x00\n", []string{"A|", "B|"}},
	{"the first of repeated headers counts", V12, "A\na:1\nb:2\na:3\n\n\x00", []string{"A|a=1|b=2|"}},
	{"a value may be empty or contain colons", V12, "A\na:\nb:c:d\n\n\x00", []string{"A|a=|b=c:d|"}},
	{"escape sequences are decoded", V11, "A\na\\c:\\n\\r\\c\\\\n\n\n\x00", []string{"A|a:=\n\r:\\n|"}},
	{"1.0 has no escape sequences and trims values", V10, "A\na:  c\\temp\\n \n\n\x00", []string{`A|a=c\temp\n |`}},
	{"1.2 keeps spaces", V12, "A\na: b \n\n\x00", []string{"A|a= b |"}},
	{"CONNECT has no escape sequences", V12, "CONNECT\npasscode: a\\c\\x\n\n\x00", []string{`CONNECT|passcode= a\c\x|`}},
	{"STOMP has none either", V12, "STOMP\npasscode:a\\c\n\n\x00", []string{`STOMP|passcode=a\c|`}},
	{"content-length admits NULs", V12, "SEND\ncontent-length: 3\n\na\x00b\x00", []string{"SEND|content-length= 3|a\x00b"}},
	{"content-length counts only on SEND", V12, "ACK\ncontent-length:9\n\n\x00", []string{"ACK|content-length=9|"}},
	{"a frame may have the maximum size", V12, "A\n\n" + strings.Repeat("x", 60) + "\x00", []string{"A|" + strings.Repeat("x", 60)}},
	{"one byte more is refused", V12, "A\n\n" + strings.Repeat("x", 61) + "\x00", []string{"the frame exceeds the limit of 64 bytes"}},
	{"content-length is refused before its body", V12, "SEND\ncontent-length:40\n\n", []string{"a frame with content-length 40 exceeds the limit of 64 bytes"}},
	{"a negative content-length", V12, "SEND\ncontent-length:-1\n\n\x00", []string{`content-length "-1" is not a number of bytes`}},
	{"a short content-length", V12, "SEND\ncontent-length:1\n\nab\x00", []string{"no NUL follows the 1 bytes that content-length announces"}},
	{"a header without a colon", V12, "A\nb\n\n\x00", []string{`the header "b" has no colon`}},
	{"a carriage return in a line", V12, "A\nb:\rc\n\n\x00", []string{`the line "b:\rc" contains a carriage return`}},
	{"no empty line", V12, "A\nb:c\n\x00", []string{"the frame ends before the empty line that must follow its headers"}},
	{"an undefined escape sequence", V12, "A\nb:\\t\n\n\x00", []string{`header 1 has an undefined escape sequence; use only \n, \r, \c and \\`}},
	{"a backslash at the end", V12, "A\nb:\\\n\n\x00", []string{`header 1 has an undefined escape sequence; use only \n, \r, \c and \\`}},
	{"the stream ends in a frame", V12, "A\n\n\x00B\n", []string{"A|", "unexpected EOF"}},
}

func TestDecode(t *testing.T) {
	for _, c := range decodeCases {
		for how, src := range map[string]io.Reader{
			"at once":                    iotest.DataErrReader(strings.NewReader(c.in)),
			"with a timeout at any byte": &stalling{data: []byte(c.in), size: 1},
		} {
			if got := decode(src, c.version, 64); !slices.Equal(got, c.want) {
				t.Errorf("%s, %s: got %q, want %q", c.name, how, got, c.want)
			}
		}
	}
}

func TestHeaderLimits(t *testing.T) {
	for _, c := range []struct{ fits, exceeds string }{
		{strings.Repeat("a:\n", MaxHeaders-1), strings.Repeat("a:\n", MaxHeaders)},
		{"a:" + strings.Repeat("x", MaxLineSize-3) + "\n", "a:" + strings.Repeat("x", MaxLineSize-2) + "\n"},
	} {
		next := func(headers string) (*Frame, error) {
			return NewReader(strings.NewReader("A\nreceipt:7\n"+headers+"\n\x00"), 1<<20).Next()
		}
		if _, err := next(c.fits); err != nil {
			t.Errorf("%d bytes of headers: %v", len(c.fits), err)
		}
		f, err := next(c.exceeds)
		if e, ok := errors.AsType[*Error](err); !ok || !e.TooLarge {
			t.Fatalf("%d bytes of headers: got %v, want a limit error", len(c.exceeds), err)
		}
		if receipt, _ := f.Header("receipt"); string(receipt) != "7" {
			t.Errorf("the error came with receipt %q, want 7", receipt)
		}
	}
}

func TestMemoryGrowsOnlyWithReceivedBytes(t *testing.T) {
	var stream bytes.Buffer
	r := NewReader(&stream, 4<<20)
	stream.WriteString("SEND\ncontent-length:4000000\n\n")
	for range 4 {
		if _, err := r.Next(); err != io.ErrUnexpectedEOF {
			t.Fatal(err)
		}
		if cap(r.buf) > max(minBuffer, 2*r.Partial()) {
			t.Fatalf("the buffer has %d bytes after %d arrived", cap(r.buf), r.Partial())
		}
		stream.Write(make([]byte, 1000000))
	}
	stream.WriteByte(0)
	if f, err := r.Next(); err != nil || len(f.Body) != 4000000 {
		t.Fatalf("Next() = %v", err)
	}
	if _, err := r.Next(); err != io.EOF || cap(r.buf) > readAheadBuffer {
		t.Errorf("after the frame: error %v, buffer of %d bytes", err, cap(r.buf))
	}
}

func TestFramesCostNoAllocation(t *testing.T) {
	const frames = "SEND\ndestination:/queue/a\ncontent-length:2\nb:\\c\n\nhi\x00ACK\nid:1\n\n\x00"
	src := strings.NewReader("")
	r := NewReader(src, 1024)
	r.Version = V12
	var out []byte
	if n := testing.AllocsPerRun(100, func() {
		src.Reset(frames)
		for range 2 {
			f, err := r.Next()
			if err != nil {
				t.Fatal(err)
			}
			out = AppendBody(AppendHeader(AppendCommand(out[:0], "MESSAGE"), V12, "a", f.Headers[0].Value), f.Body)
		}
	}); n != 0 {
		t.Errorf("%v allocations, want 0", n)
	}
}

func TestAppendHeader(t *testing.T) {
	for _, c := range []struct {
		version           Version
		name, value, want string
	}{
		{V12, "a:\\", "b:\\\r\n", `a\c\\:b\c\\\r\n` + "\n"},
		{V10, "a", `http://b\c`, `a:http://b\c` + "\n"},
		{V10, "a:b", "c\nack:1", `a\cb:c\nack:1` + "\n"},
		{V12, "a", "b\x00MESSAGE", ""},
		{V10, "a\x00", "b", ""},
	} {
		if got := string(AppendHeader([]byte("x\n"), c.version, c.name, c.value)); got != "x\n"+c.want {
			t.Errorf("AppendHeader(%v, %q, %q) = %q, want %q", c.version, c.name, c.value, got[2:], c.want)
		}
	}
}

// FuzzReader checks that splitting the input differently does not change the result. It also checks that every frame survives an encoding
// round trip.
func FuzzReader(f *testing.F) {
	for _, c := range decodeCases {
		f.Add([]byte(c.in), uint8(c.version), uint8(0))
	}
	f.Fuzz(func(t *testing.T, in []byte, version, size uint8) {
		v := Version(version % 3)
		whole := decode(bytes.NewReader(in), v, 2000)
		if split := decode(&stalling{data: in, size: int(size) + 1}, v, 2000); !slices.Equal(whole, split) {
			t.Fatalf("at once: %q\nin pieces: %q", whole, split)
		}
		r := NewReader(bytes.NewReader(in), 2000)
		r.Version = v
		for fr, err := r.Next(); err == nil; fr, err = r.Next() {
			out := AppendCommand(nil, "A")
			for _, h := range fr.Headers {
				out = AppendHeader(out, V12, h.Name, h.Value)
			}
			want := show(&Frame{Command: []byte("A"), Headers: fr.Headers})
			if got := decode(bytes.NewReader(AppendBody(out, "")), V12, 1<<20); !slices.Equal(got, []string{want}) {
				t.Fatalf("%q came back as %q", want, got)
			}
		}
	})
}
