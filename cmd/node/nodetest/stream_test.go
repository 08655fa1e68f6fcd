package nodetest_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node/nodetest"
)

func streamString(s string) string {
	return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s
}

// streamExchange sends one frame of the stream protocol, and returns the next frame with the wanted key.
func streamExchange(t *testing.T, conn net.Conn, key, want uint16, content string) []byte {
	t.Helper()
	be := binary.BigEndian
	_, err := conn.Write(append(be.AppendUint16(be.AppendUint16(be.AppendUint32(nil, uint32(4+len(content))), key), 1), content...))
	must(t, err)
	for want != 0 {
		var size uint32
		must(t, binary.Read(conn, be, &size))
		frame := make([]byte, size)
		_, err = io.ReadFull(conn, frame)
		must(t, err)
		if be.Uint16(frame) == want {
			return frame
		}
	}
	return nil
}

func TestEachNodeAdvertisesTheStreamAddressesOfAllReplicas(t *testing.T) {
	t.Parallel()
	const id, response = "\x00\x00\x00\x01", 0x8000
	events := nodetest.WithDefinitions([]byte(`{"queues": [{"vhost": "/", "name": "events", "durable": true, "arguments": {"x-queue-type": "stream"}}]}`))
	cluster := nodetest.Start(t, nodetest.WithNodes(3), nodetest.WithStreamProtocol(), events)
	for _, n := range cluster.Nodes {
		conn, err := net.Dial("tcp", n.StreamAddr)
		must(t, err)
		defer conn.Close()
		must(t, conn.SetDeadline(time.Now().Add(patience)))
		streamExchange(t, conn, 17, response|17, id+"\x00\x00\x00\x00")
		streamExchange(t, conn, 18, response|18, id)
		tune := streamExchange(t, conn, 19, 20, id+streamString("PLAIN")+"\x00\x00\x00\x0c\x00guest\x00guest")
		streamExchange(t, conn, 20, 0, string(tune[4:]))
		opened := streamExchange(t, conn, 21, response|21, id+streamString("/"))
		host, port, err := net.SplitHostPort(n.StreamAddr)
		must(t, err)
		for _, property := range []string{streamString("advertised_host") + streamString(host), streamString("advertised_port") + streamString(port)} {
			if !bytes.Contains(opened, []byte(property)) {
				t.Errorf("%s responds to Open with %q, which lacks %q", n.Name, opened, property)
			}
		}
		for _, replica := range cluster.Nodes {
			_, port, _ := net.SplitHostPort(replica.StreamAddr)
			number, _ := strconv.Atoi(port)
			address := binary.BigEndian.AppendUint32([]byte(streamString(host)), uint32(number))
			// The addresses spread by gossip. The connection's deadline ends the wait.
			for !bytes.Contains(streamExchange(t, conn, 15, response|15, id+"\x00\x00\x00\x01"+streamString("events")), address) {
				time.Sleep(20 * time.Millisecond)
			}
		}
	}
}
