package listener

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

// header2 returns a version 2 header: the signature followed by the hex-decoded text.
func header2(t testing.TB, text string) string {
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return proxySignature + string(b)
}

func TestB23ProxyHeaders(t *testing.T) {
	for _, tt := range []struct{ name, header, client, server string }{
		{"TCP4", "PROXY TCP4 192.0.2.1 198.51.100.1 56324 5672\r\n", "192.0.2.1:56324", "198.51.100.1:5672"},
		{"TCP6", "PROXY TCP6 2001:db8::1 2001:db8::2 1 2\r\n", "[2001:db8::1]:1", "[2001:db8::2]:2"},
		{"unknown", "PROXY UNKNOWN\r\n", "", ""},
		{"unknown, with addresses", "PROXY UNKNOWN ff::1 ff::2 1 2\r\n", "", ""},
		{"version 2, TCP4", header2(t, "21 11 000c c0000201 c6336401 dc04 1628"), "192.0.2.1:56324", "198.51.100.1:5672"},
		{"version 2, with optional fields", header2(t, "21 11 0010 c0000201 c6336401 dc04 1628 04000100"), "192.0.2.1:56324", "198.51.100.1:5672"},
		{"version 2, TCP6", header2(t, "21 21 0024 20010db8000000000000000000000001 20010db8000000000000000000000002 0001 0002"), "[2001:db8::1]:1", "[2001:db8::2]:2"},
		{"version 2, a Unix socket", header2(t, "21 31 0002 6162"), "", ""},
		{"version 2, the proxy itself", header2(t, "20 11 000c c0000201 c6336401 dc04 1628"), "own", ""},
	} {
		in := strings.NewReader(tt.header + "AMQP")
		h, err := readProxyHeader(in)
		got := ""
		switch {
		case h.local:
			got = "own"
		case h.client != nil:
			got = h.client.String()
		}
		if err != nil || got != tt.client || (tt.server != "" && h.server.String() != tt.server) {
			t.Errorf("%s: %+v, %v", tt.name, h, err)
		}
		if rest, _ := io.ReadAll(in); string(rest) != "AMQP" {
			t.Errorf("%s: %q is left", tt.name, rest)
		}
	}
	for name, header := range map[string]string{
		"no header":                   "AMQP\x00\x00\x09\x01 and more",
		"an unterminated line":        "PROXY TCP4 " + strings.Repeat("1", 200),
		"the wrong address family":    "PROXY TCP4 ::1 ::1 1 2\r\n",
		"a zone":                      "PROXY TCP6 fe80::1%lo fe80::1 1 2\r\n",
		"an invalid port":             "PROXY TCP4 1.1.1.1 1.1.1.1 1 65536\r\n",
		"too few fields":              "PROXY TCP4 1.1.1.1 1.1.1.1 1\r\n",
		"version 3":                   header2(t, "31 11 000c c0000201 c6336401 dc04 1628"),
		"too short for its addresses": header2(t, "21 11 000b c0000201 c6336401 dc04 1628"),
		"too long":                    header2(t, "21 11 ffff c0000201 c6336401 dc04 1628"),
		"truncated":                   header2(t, "21 11 000c c000"),
	} {
		if h, err := readProxyHeader(strings.NewReader(header)); err == nil {
			t.Errorf("%s: %+v", name, h)
		}
	}
}

// A remote peer must not be able to claim a loopback address, because some users may log in only over loopback.
func TestB23RemoteProxyCannotClaimLoopback(t *testing.T) {
	for _, c := range []struct {
		from, header string
		loopback     bool
	}{
		{"192.0.2.7", "PROXY TCP4 127.0.0.1 127.0.0.1 1 5672\r\n", false},
		{"192.0.2.7", "PROXY TCP6 ::1 ::1 1 5672\r\n", false},
		{"127.0.0.1", "PROXY TCP4 127.0.0.1 127.0.0.1 1 5672\r\n", true},
		{"127.0.0.1", "PROXY TCP4 192.0.2.1 198.51.100.1 1 5672\r\n", false},
	} {
		client, server := net.Pipe()
		go io.WriteString(client, c.header)
		nc, err := behindProxy(&proxied{server, &net.TCPAddr{IP: net.ParseIP(c.from)}, nil}, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if loopback := isLoopback(nc.RemoteAddr()); loopback != c.loopback {
			t.Errorf("%q from %s comes from %v", c.header, c.from, nc.RemoteAddr())
		}
		client.Close()
	}
}

func FuzzProxyHeader(f *testing.F) {
	f.Add([]byte("PROXY TCP4 192.0.2.1 198.51.100.1 56324 5672\r\n"))
	f.Add([]byte("PROXY UNKNOWN\r\n"))
	f.Add([]byte("PROXY TCP6 2001:db8::1 ::ffff:192.0.2.1 65535 0\r\nAMQP"))
	f.Add([]byte(header2(f, "20 00 0003 040000")))
	f.Add([]byte(header2(f, "21 21 0027 20010db8000000000000000000000001 20010db8000000000000000000000002 dc04 1628 040000")))
	f.Add([]byte(header2(f, "21 11 000c c0000201 c6336401 dc04 1628")))
	f.Fuzz(func(t *testing.T, in []byte) {
		r := bytes.NewReader(in)
		h, err := readProxyHeader(r)
		read := len(in) - r.Len()
		switch {
		case read > len(proxySignature)+4+proxyBytesMax:
			t.Fatalf("%d bytes were read", read)
		case err != nil:
			return
		case (h.client == nil) != (h.server == nil):
			t.Fatalf("% x gave %+v", in, h)
		}
		if again, err := readProxyHeader(iotest.OneByteReader(bytes.NewReader(in[:read]))); err != nil || !reflect.DeepEqual(again, h) {
			t.Fatalf("% x gave %+v, and byte by byte %+v, %v", in, h, again, err)
		}
		if _, err := readProxyHeader(bytes.NewReader(in[:read-1])); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("% x: the header ends before %d: %v", in, read, err)
		}
	})
}
