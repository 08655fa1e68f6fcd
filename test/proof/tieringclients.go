package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/warrenmq/warren/test/chaos/streamconn"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
	sc "github.com/warrenmq/warren/test/streamclient"
)

const (
	historyBody   = 64 << 10
	historyWindow = 128 // unconfirmed messages
	// historyStall is how long the clients of a history may go without progress.
	historyStall = 3 * time.Minute
)

// errWrongMessage ends a replay. After any other error, it continues through the next node.
var errWrongMessage = errors.New("the replay is not exact")

// streamHistory writes and reads a stream over the stream protocol. The message at each offset is known, and does not compress. Both
// directions survive the loss of nodes, and deduplication keeps the stream exact.
type streamHistory struct {
	stream string
	nodes  []*cluster.Node
	random []byte
	length int64 // the number of confirmed messages
}

func newStreamHistory(stream string, nodes []*cluster.Node) *streamHistory {
	h := &streamHistory{stream: stream, nodes: nodes, random: make([]byte, 4<<20)}
	rand.NewChaCha8([32]byte{}).Read(h.random) // never fails
	return h
}

func (h *streamHistory) size() int64 { return h.length * historyBody }

// message returns an AMQP 1.0 data section that starts with the offset.
func (h *streamHistory) message(dst []byte, offset int64) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst[:0], 0, 0x53, 0x75, 0xb0), historyBody)
	dst = binary.BigEndian.AppendUint64(dst, uint64(offset))
	at := offset * (historyBody + 1) % int64(len(h.random)-historyBody)
	return append(dst, h.random[at:at+historyBody-8]...)
}

// grow appends messages of the given total size, and waits for their confirms.
func (h *streamHistory) grow(ctx context.Context, size int64) error {
	end := h.length + size/historyBody
	return h.failOver(ctx, 0, &h.length, func(conn *streamconn.Conn) error {
		if err := conn.DeclarePublisher("history", h.stream); err != nil {
			return err
		}
		var message []byte
		for sent := h.length; h.length < end; {
			for ; sent < min(end, h.length+historyWindow); sent++ {
				message = h.message(message, sent)
				if err := conn.Publish(streamconn.Message(uint64(sent+1), message)); err != nil {
					return err
				}
			}
			event, err := conn.Next(time.Now().Add(historyStall))
			confirmed, ok := event.(streamconn.Confirmed)
			if !ok {
				return fmt.Errorf("got %v instead of a confirm (error: %v)", event, err)
			}
			h.length += int64(len(confirmed))
		}
		return nil
	})
}

// replay reads the offsets below end, starting on the node with the given index, and compares every byte.
func (h *streamHistory) replay(ctx context.Context, node int, end int64) error {
	var next int64
	return h.failOver(ctx, node, &next, func(conn *streamconn.Conn) error {
		err, from := conn.Subscribe(h.stream, sc.Offset(next), 16, nil), next
		for want := []byte(nil); err == nil && next < end; err = conn.Credit() {
			event, err := conn.Next(time.Now().Add(historyStall))
			chunk, ok := event.(streamconn.Chunk)
			if errors.Is(err, streamconn.ErrMalformed) {
				return errors.Join(errWrongMessage, err)
			} else if !ok {
				return fmt.Errorf("got %v instead of a chunk (error: %v)", event, err)
			}
			for i, got := range chunk.Messages {
				offset := chunk.First + int64(i)
				if next == from && offset < from { // the first chunk may start before the requested offset
					continue
				}
				if want = h.message(want, next); offset != next || !bytes.Equal(got, want) {
					return fmt.Errorf("%w: want offset %d, got offset %d with %d bytes that start with %.16x", errWrongMessage, next, offset, len(got), got)
				}
				next++
			}
		}
		return err
	})
}

// failOver calls use with a connection to each node in turn until it succeeds. It gives up if progress has stopped changing.
func (h *streamHistory) failOver(ctx context.Context, node int, progress *int64, use func(*streamconn.Conn) error) error {
	for deadline := time.Now().Add(historyStall); ; node++ {
		before, n := *progress, h.nodes[node%len(h.nodes)]
		err := withStreamConn(ctx, n, use)
		if *progress != before {
			deadline = time.Now().Add(historyStall)
		}
		if err == nil {
			return nil
		}
		if errors.Is(err, errWrongMessage) || time.Now().After(deadline) || wait.Sleep(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("at offset %d through %s: %w", *progress, n.Name, errors.Join(err, ctx.Err()))
		}
	}
}

func withStreamConn(ctx context.Context, n *cluster.Node, use func(*streamconn.Conn) error) error {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", n.Stream)
	if err != nil {
		return err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	conn, err := streamconn.Open(socket, time.Minute)
	if err != nil {
		return err
	}
	return use(conn)
}
