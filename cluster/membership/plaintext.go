package membership

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// This file validates unencrypted gossip before memberlist decodes it. Before v0.7.0, three kinds of input can make memberlist panic or
// allocate unbounded memory: compressed messages, user messages on a stream, and node states with a short version list. Warren sends none
// of them, but without a cluster secret, any local process could. With a secret, memberlist decodes only input from other nodes.

// memberlist's message types.
const (
	typePushPull   = 6
	typeCompound   = 7
	typeUser       = 8
	typeCompressed = 9
	typeChecksum   = 12
	typeLabel      = 244
)

const (
	versionListLength = 6
	checksumBytes     = 4
)

var errInvalidGossip = errors.New("invalid gossip message")

// pushPullHeader and pushPullNode mirror the structs that memberlist sends in a full state exchange. The field order must match.
type pushPullHeader struct {
	Nodes, UserStateLen int
	Join                bool
}

type pushPullNode struct {
	Name        string
	Addr        []byte
	Port        uint16
	Meta        []byte
	Incarnation uint32
	State       int
	Vsn         []byte
}

// checkStream validates the single message on a stream, reading only as much as necessary.
func checkStream(r *bufio.Reader) error {
	kind, err := readMessageType(r)
	switch {
	case err != nil:
		return err
	case kind == typeUser, kind == typeCompressed:
		return fmt.Errorf("%w: type %d on a stream", errInvalidGossip, kind)
	case kind != typePushPull:
		return nil
	}
	decoder := codec.NewDecoder(r, new(codec.MsgpackHandle))
	var header pushPullHeader
	err = decoder.Decode(&header)
	for i := 0; err == nil && i < header.Nodes; i++ {
		var node pushPullNode
		err = decoder.Decode(&node)
		if err == nil && len(node.Vsn) < versionListLength {
			err = fmt.Errorf("%w: a node has %d version numbers, expected %d", errInvalidGossip, len(node.Vsn), versionListLength)
		}
	}
	return err
}

// readMessageType returns the message type. It first skips the label, which only the dialing side sends.
func readMessageType(r *bufio.Reader) (byte, error) {
	kind, err := r.ReadByte()
	if err != nil || kind != typeLabel {
		return kind, err
	}
	size, err := r.ReadByte()
	if err == nil {
		_, err = r.Discard(int(size))
	}
	if err != nil {
		return 0, err
	}
	return r.ReadByte()
}

// plaintextConn validates an unencrypted gossip stream before passing it on to memberlist. Validation is deferred to the first Read, so
// that it runs under memberlist's read deadline.
type plaintextConn struct {
	net.Conn
	checked io.Reader
	err     error
}

func (c *plaintextConn) Read(b []byte) (int, error) {
	if c.checked == nil {
		seen := new(bytes.Buffer)
		c.err = checkStream(bufio.NewReader(io.TeeReader(io.LimitReader(c.Conn, maxUnauthenticatedBytes), seen)))
		c.checked = io.MultiReader(seen, c.Conn)
	}
	if c.err != nil {
		return 0, c.err
	}
	return c.checked.Read(b)
}

// checkResponses wraps a dial function so that the peers' unencrypted responses are validated before memberlist decodes them.
func checkResponses(dial dialFunc) dialFunc {
	return func(addr string, timeout time.Duration) (net.Conn, error) {
		conn, err := dial(addr, timeout)
		if err != nil {
			return nil, err
		}
		return &plaintextConn{Conn: conn}, nil
	}
}

// isCompressedPacket reports whether memberlist would decompress any part of a packet.
func isCompressedPacket(packet []byte) bool {
	message, _, err := memberlist.RemoveLabelHeaderFromPacket(packet)
	if err != nil {
		return false // memberlist logs and drops this message
	}
	if len(message) > checksumBytes && message[0] == typeChecksum {
		message = message[1+checksumBytes:]
	}
	return isCompressed(message)
}

func isCompressed(message []byte) bool {
	if len(message) < 2 || message[0] != typeCompound {
		return len(message) > 0 && message[0] == typeCompressed
	}
	// A compound message has a count, a 16-bit length for each part, and the parts.
	count := int(message[1])
	start := 2 + 2*count
	for i := 0; i < count && start < len(message); i++ {
		end := min(start+int(binary.BigEndian.Uint16(message[2+2*i:])), len(message))
		if isCompressed(message[start:end]) {
			return true
		}
		start = end
	}
	return false
}

// plaintextTransport validates incoming streams and packets. It is used if the node has no cluster secret.
type plaintextTransport struct {
	memberlist.Transport
	log     *throttledLog
	streams chan net.Conn
	packets chan *memberlist.Packet
}

func newPlaintextTransport(sockets memberlist.Transport, log *throttledLog) *plaintextTransport {
	return &plaintextTransport{sockets, log, make(chan net.Conn), make(chan *memberlist.Packet)}
}

func (t *plaintextTransport) StreamCh() <-chan net.Conn           { return t.streams }
func (t *plaintextTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// forward passes input on to memberlist until done is closed.
func (t *plaintextTransport) forward(done <-chan struct{}) {
	for {
		select {
		case conn := <-t.Transport.StreamCh():
			select {
			case t.streams <- &plaintextConn{Conn: conn}:
			case <-done:
				conn.Close()
			}
		case packet := <-t.Transport.PacketCh():
			if isCompressedPacket(packet.Buf) {
				t.log.warn("compressed packet", "dropped a compressed gossip packet; check which program sends to the gossip port", "address", packet.From)
				continue
			}
			select {
			case t.packets <- packet:
			case <-done:
			}
		case <-done:
			return
		}
	}
}
