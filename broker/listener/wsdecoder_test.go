package listener

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

// frame encodes a client's frame.
func frame(op ws.OpCode, fin bool, payload string) string {
	return string(ws.MustCompileFrame(ws.MaskFrameWith(ws.NewFrame(op, fin, []byte(payload)), [4]byte{1, 2, 3, 4})))
}

type decoded struct {
	data, pings string
	status      ws.StatusCode
	eof         bool
}

// decodeInChunks feeds the input to a copy of d, size bytes at a time.
func decodeInChunks(d wsDecoder, in string, size int) (out decoded) {
	d.onPing = func(payload []byte) { out.pings += string(payload) + ";" }
	var data []byte
	for chunk := range slices.Chunk([]byte(in), size) {
		n, end := d.decode(chunk)
		if data = append(data, chunk[:n]...); end != nil {
			out.status, out.eof = end.status, end.err == io.EOF
			break
		}
	}
	if out.status != ws.StatusInvalidFramePayloadData { // ignore the data after invalid UTF-8, because how much is decoded before the error depends on the chunk size
		out.data = string(data)
	}
	return out
}

var decoderTests = []struct {
	name    string
	decoder wsDecoder
	in      string
	want    decoded
}{
	{"text and binary", wsDecoder{}, frame(ws.OpText, true, "aé€😀") + frame(ws.OpBinary, true, "") + frame(ws.OpBinary, true, "\xff"), decoded{data: "aé€😀\xff"}},
	{"16-bit length", wsDecoder{}, frame(ws.OpBinary, true, strings.Repeat("x", 126)), decoded{data: strings.Repeat("x", 126)}},
	{"a huge announced length", wsDecoder{}, "\x82\xff\x7f\xff\xff\xff\xff\xff\xff\xff\x00\x00\x00\x00abc", decoded{data: "abc"}},
	{"control frames inside a character", wsDecoder{}, frame(ws.OpText, false, "\xe2") + frame(ws.OpPing, true, "p") + frame(ws.OpPong, true, "q") + frame(ws.OpContinuation, true, "\x82\xac") + frame(ws.OpPing, true, ""), decoded{data: "€", pings: "p;;"}},
	{"close", wsDecoder{}, frame(ws.OpText, true, "a") + frame(ws.OpClose, true, "\x03\xe9bye") + frame(ws.OpText, true, "b"), decoded{data: "a", status: 1001, eof: true}},
	{"close without a status", wsDecoder{}, frame(ws.OpClose, true, ""), decoded{eof: true}},
	{"close with half a status", wsDecoder{}, frame(ws.OpClose, true, "\x03"), decoded{status: 1002}},
	{"close with a reserved status", wsDecoder{}, frame(ws.OpClose, true, "\x03\xed"), decoded{status: 1002}},
	{"unmasked", wsDecoder{}, "\x82\x01a", decoded{status: 1002}},
	{"compressed", wsDecoder{}, "\xc2\x80\x00\x00\x00\x00", decoded{status: 1002}},
	{"negative length", wsDecoder{}, "\x82\xff\xff\xff\xff\xff\xff\xff\xff\xff\x00\x00\x00\x00", decoded{status: 1002}},
	{"long ping", wsDecoder{}, frame(ws.OpPing, true, strings.Repeat("x", 126)), decoded{status: 1002}},
	{"continuation without a start", wsDecoder{}, frame(ws.OpContinuation, true, "a"), decoded{status: 1002}},
	{"missing continuation", wsDecoder{}, frame(ws.OpText, false, "a") + frame(ws.OpText, true, "b"), decoded{data: "a", status: 1002}},
	{"invalid text", wsDecoder{}, frame(ws.OpText, true, "a\xe2\x82b"), decoded{status: 1007}},
	{"text that ends inside a character", wsDecoder{}, frame(ws.OpText, false, "\xe2\x82") + frame(ws.OpContinuation, true, ""), decoded{status: 1007}},
	{"rejected text", wsDecoder{rejectText: true}, frame(ws.OpBinary, true, "a") + frame(ws.OpText, true, "b"), decoded{data: "a", status: 1003}},
	{"the limit is per message", wsDecoder{maxMessage: 2}, frame(ws.OpBinary, true, "ab") + frame(ws.OpBinary, false, "cd") + frame(ws.OpContinuation, true, "e"), decoded{data: "abcd", status: 1009}},
}

func TestDecoder(t *testing.T) {
	for _, tt := range decoderTests {
		for size := 1; size <= len(tt.in); size++ {
			if got := decodeInChunks(tt.decoder, tt.in, size); got != tt.want {
				t.Errorf("%s, %d bytes at a time: got %#v, want %#v", tt.name, size, got, tt.want)
				break
			}
		}
	}
}

func FuzzWebSocketDecoder(f *testing.F) {
	for _, tt := range decoderTests {
		f.Add(tt.in, uint8(0))
	}
	f.Fuzz(func(t *testing.T, in string, size uint8) {
		if whole, split := decodeInChunks(wsDecoder{}, in, len(in)+1), decodeInChunks(wsDecoder{}, in, int(size)+1); whole != split {
			t.Fatalf("at once: %#v; in chunks: %#v", whole, split)
		}
		want := decoded{data: in}
		if !utf8.ValidString(in) {
			want = decoded{status: ws.StatusInvalidFramePayloadData}
		}
		if got := decodeInChunks(wsDecoder{}, frame(ws.OpText, true, in), int(size)+1); got != want {
			t.Fatalf("as a text message: got %#v, want %#v", got, want)
		}
	})
}

func BenchmarkDecoder(b *testing.B) {
	in := []byte(strings.Repeat(frame(ws.OpBinary, true, strings.Repeat("x", 256)), 64))
	buf := bytes.Clone(in)
	var d wsDecoder
	b.SetBytes(int64(len(in)))
	b.ReportAllocs()
	for b.Loop() {
		copy(buf, in)
		d.decode(buf)
	}
}
