//go:build system

package promises

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/test/chaos/streamconn"
	"github.com/warrenmq/warren/test/cluster"
	sc "github.com/warrenmq/warren/test/streamclient"
)

const loadedStream = "loaded"

// errWrongAnswer marks the errors that reconnecting must not hide.
var errWrongAnswer = errors.New("wrong answer")

// streamLoad is a named publisher and a reader with a stored offset. They use the stream protocol, and change nodes after an error.
type streamLoad struct {
	t     *testing.T
	nodes []*cluster.Node

	confirmed atomic.Uint64 // the highest confirmed publishing ID
	read      atomic.Int64  // the reader's next offset

	stopPublisher, stopReader func()
}

// loadBody returns the body of the message at an offset.
func loadBody(offset int64) string {
	if offset%16 == 0 {
		return string(streamBody(offset))
	}
	return strings.Repeat(fmt.Sprintf("%08d", offset), 10)
}

// loadOffset returns the first offset of an entry. The entries are a message, a sub-batch and a compressed sub-batch in turn.
func loadOffset(id uint64) int64 { return int64((id-1)/3*7 + [...]uint64{0, 1, 4}[(id-1)%3]) }

func loadEntry(id uint64) (streamconn.Entry, error) {
	var messages [][]byte
	for offset := loadOffset(id); offset < loadOffset(id+1); offset++ {
		messages = append(messages, dataSection(loadBody(offset)))
	}
	if len(messages) == 1 {
		return streamconn.Message(id, messages[0]), nil
	}
	return streamconn.SubBatch(id, messages, id%3 == 0)
}

func startStreamLoad(t *testing.T, nodes []*cluster.Node) *streamLoad {
	l := &streamLoad{t: t, nodes: nodes}
	l.stopPublisher, l.stopReader = l.start(0, l.publish), l.start(1, l.follow)
	return l
}

func (l *streamLoad) start(node int, session func(context.Context, *streamconn.Conn) error) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ; wait.Sleep(ctx, 50*time.Millisecond); node++ {
			err := withStreamConn(ctx, l.nodes[node%len(l.nodes)], session)
			if errors.Is(err, errWrongAnswer) || errors.Is(err, streamconn.ErrMalformed) {
				l.t.Error(err)
				return
			}
		}
	})
	l.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

func withStreamConn(ctx context.Context, n *cluster.Node, use func(context.Context, *streamconn.Conn) error) error {
	socket, err := net.Dial("tcp", n.Stream)
	if err != nil {
		return err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	conn, err := streamconn.Open(socket, patience)
	if err != nil {
		return err
	}
	return use(ctx, conn)
}

// publish starts with the last stored entry, which the stream must drop as a duplicate.
func (l *streamLoad) publish(ctx context.Context, c *streamconn.Conn) error {
	if err := c.DeclarePublisher("writer", loadedStream); err != nil {
		return err
	}
	stored, err := c.QuerySequence("writer", loadedStream)
	if err != nil {
		return err
	}
	if confirmed := l.confirmed.Load(); stored < confirmed {
		return fmt.Errorf("%w: the publishing ID is %d, but %d was confirmed", errWrongAnswer, stored, confirmed)
	}
	for id := max(stored, 1); wait.Sleep(ctx, 20*time.Millisecond); id++ {
		entry, err := loadEntry(id)
		if err == nil {
			err = c.Publish(entry)
		}
		if err != nil {
			return err
		}
		event, err := c.Next(time.Time{})
		if _, ok := event.(streamconn.Confirmed); !ok {
			return errors.Join(fmt.Errorf("entry %d was not confirmed", id), err)
		}
		l.confirmed.Store(id)
	}
	return nil
}

// follow resumes after the stored offset.
func (l *streamLoad) follow(_ context.Context, c *streamconn.Conn) error {
	stored, err := c.QueryOffset("follower", loadedStream)
	if err != nil {
		return err
	}
	if stored >= l.read.Load() {
		return fmt.Errorf("%w: the offset %d is stored, but was never read", errWrongAnswer, stored)
	}
	return readLoad(c, stored+1, func(next int64) (bool, error) {
		l.read.Store(max(next, l.read.Load()))
		return true, c.StoreOffset("follower", loadedStream, next-1)
	})
}

// readLoad checks every message from an offset on. After each chunk, it passes the next offset to more.
func readLoad(c *streamconn.Conn, next int64, more func(next int64) (bool, error)) error {
	if err := c.Subscribe(loadedStream, sc.Offset(next), 10, sc.Map{}); err != nil {
		return err
	}
	for from := next; ; {
		event, err := c.Next(time.Time{})
		if err != nil {
			return err
		}
		chunk, ok := event.(streamconn.Chunk)
		if !ok || chunk.First > next || (chunk.First < next && next > from) {
			return fmt.Errorf("%w: got a %T at offset %d, want offset %d", errWrongAnswer, event, chunk.First, next)
		}
		next = chunk.First
		for _, m := range chunk.Messages {
			if !bytes.Equal(m, dataSection(loadBody(next))) {
				return fmt.Errorf("%w: offset %d has the message %.24q", errWrongAnswer, next, m)
			}
			next++
		}
		if again, err := more(next); err != nil || !again {
			return err
		}
		if err := c.Credit(); err != nil {
			return err
		}
	}
}

// awaitProgress returns when the reader has read the given number of further entries.
func (l *streamLoad) awaitProgress(entries uint64) {
	l.t.Helper()
	end := loadOffset(l.confirmed.Load() + entries)
	eventually(l.t, func() error {
		if read := l.read.Load(); read < end {
			return fmt.Errorf("the reader is at offset %d, want %d; entry %d is confirmed", read, end, l.confirmed.Load())
		}
		return nil
	})
}

// finish stops both clients, and returns the offset after the last confirmed entry.
func (l *streamLoad) finish() (end int64) {
	l.stopPublisher()
	l.awaitProgress(1)
	l.stopReader()
	return loadOffset(l.confirmed.Load() + 1)
}
