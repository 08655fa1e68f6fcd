package socket_test

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/socket"
)

type vectorEncoder struct{ t *testing.T }

func (vectorEncoder) Encode(out *socket.Output, parts *[][]byte) { out.Vector(*parts) }
func (vectorEncoder) Written([][][]byte)                         {}
func (e vectorEncoder) Failed(err error)                         { e.t.Error(err) }

func TestVectorsAreWrittenInOrderOverTCP(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	defer listener.Close()
	peer, err := net.Dial("tcp", listener.Addr().String())
	check(err)
	defer peer.Close()
	server, err := listener.Accept()
	check(err)
	client, _ := coretest.Connect(t, coretest.Run(t, coretest.New(t).Config()), new(coretest.Conn))
	var w socket.Writer[[][]byte]
	w.Init(server, client, vectorEncoder{t}, time.Hour, new(socket.Pool[[][]byte]))
	var want []byte
	for _, sizes := range [][]int{{1}, {60, 300_000, 60, 300_000, 7}, {2}, {60, 2 << 20, 60, 5000}} {
		var parts [][]byte
		for _, size := range sizes {
			part := bytes.Repeat([]byte{byte(len(want) % 251)}, size)
			parts, want = append(parts, part), append(want, part...)
		}
		w.Send(parts, 0)
	}
	go func() {
		<-w.Close()
		server.Close()
	}()
	got, err := io.ReadAll(peer)
	check(err)
	if !bytes.Equal(got, want) {
		t.Errorf("the peer read %d bytes that differ from the %d written", len(got), len(want))
	}
}
