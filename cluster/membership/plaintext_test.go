package membership

import (
	"bufio"
	"bytes"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

var labelHeader = append([]byte{typeLabel, byte(len(label))}, label...)

func gossipMessage(kind byte, values ...any) []byte {
	b := bytes.NewBuffer([]byte{kind})
	for _, v := range values {
		codec.NewEncoder(b, new(codec.MsgpackHandle)).MustEncode(v)
	}
	return b.Bytes()
}

// Each of these makes memberlist v0.6.0 panic.
var invalidStreams = map[string][]byte{
	"dead node, few versions":  gossipMessage(typePushPull, pushPullHeader{Nodes: 1, Join: true}, pushPullNode{Name: "x", State: 2, Vsn: []byte{1, 5, 2}}),
	"short version list":       gossipMessage(typePushPull, pushPullHeader{Nodes: 1}, pushPullNode{Name: "x", Vsn: []byte{1}}),
	"oversized user message":   gossipMessage(typeUser, map[string]int64{"UserMsgLen": 1 << 62}),
	"empty compressed message": gossipMessage(typeCompressed, map[string][]byte{"Buf": {0x01, 0x01}}), // Buf holds only the LZW end code
}

func keyedNode(t *testing.T, name string, key []byte, seeds ...string) *Membership {
	m, err := New(Config{
		Name: name, Incarnation: incarnation(name[0]), Epoch: 1, BindAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:1",
		Seeds: seeds, Key: key, Logger: slog.New(slog.DiscardHandler), streamTimeout: 5 * time.Minute,
	})
	if err != nil {
		t.Fatal(err)
	}
	run(t, m)
	<-m.Started()
	return m
}

func TestInvalidStreamsDoNotStopANode(t *testing.T) {
	for _, key := range [][]byte{nil, testKey} {
		a := keyedNode(t, "a", key)
		addr := a.table.me().GossipAddr
		for name, message := range invalidStreams {
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			conn.SetDeadline(time.Now().Add(5 * time.Minute))
			_, err = conn.Write(slices.Concat(labelHeader, message))
			if err == nil {
				_, err = io.ReadAll(conn)
			}
			conn.Close()
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		keyedNode(t, "b", key, addr)
		await(t, a, "a join after invalid input", func(alive map[string]Member) bool { return len(alive) == 2 })
	}
}

func TestInvalidResponsesFailAProbe(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	m := keyedNode(t, "a", nil)
	for name, message := range invalidStreams {
		go func() {
			conn, err := ln.Accept()
			if err == nil {
				defer conn.Close()
				conn.Write(message)
				io.Copy(io.Discard, conn)
			}
		}()
		_, err := m.Probe(t.Context(), ln.Addr().String())
		if err == nil || !strings.Contains(err.Error(), errInvalidGossip.Error()) {
			t.Errorf("%s: %v, want %v", name, err, errInvalidGossip)
		}
	}
}

var samplePackets = []struct {
	name       string
	message    []byte
	compressed bool
}{
	{"empty", nil, false},
	{"user message", []byte{typeUser, typeCompressed}, false},
	{"compressed", []byte{typeCompressed, 0}, true},
	{"behind a checksum", []byte{typeChecksum, 0, 0, 0, 0, typeCompressed}, true},
	{"second part", []byte{typeCompound, 2, 0, 1, 0, 1, typeUser, typeCompressed}, true},
	{"nested", []byte{typeCompound, 1, 0, 5, typeCompound, 1, 0, 1, typeCompressed}, true},
	{"uncompressed part", []byte{typeCompound, 1, 0, 2, typeUser, typeCompressed}, false},
	{"truncated lengths", []byte{typeCompound, 200, 0}, false},
}

func TestCompressedPacketsAreRecognized(t *testing.T) {
	for _, tt := range samplePackets {
		if got := isCompressedPacket(slices.Concat(labelHeader, tt.message)); got != tt.compressed {
			t.Errorf("%s: compressed = %v, want %v", tt.name, got, tt.compressed)
		}
	}
}

func FuzzPlaintextChecks(f *testing.F) {
	for _, message := range invalidStreams {
		f.Add(slices.Concat(labelHeader, message))
	}
	for _, tt := range samplePackets {
		f.Add(tt.message)
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		err := checkStream(bufio.NewReader(bytes.NewReader(in)))
		compressed := isCompressedPacket(in)
		if bytes.HasPrefix(in, []byte{typeCompressed}) && (err == nil || !compressed) {
			t.Fatalf("% x was accepted", in)
		}
	})
}
