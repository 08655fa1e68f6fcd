package socket_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/socket"
)

// conn is a fake front end that writes raw bytes.
type conn struct {
	coretest.Conn
	in  socket.Reader
	out socket.Writer[[]byte]

	attended, written int
	failures          []error
}

func (c *conn) Interrupt()                              { c.in.Interrupt() }
func (c *conn) Attend(context.Context, bool)            { c.attended++ }
func (c *conn) Encode(out *socket.Output, item *[]byte) { out.Body(*item) }
func (c *conn) Written(items [][]byte)                  { c.written += len(items) }
func (c *conn) Failed(err error)                        { c.failures = append(c.failures, err) }

func withConn(t *testing.T, run func(t *testing.T, ctx context.Context, c *conn, peer net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		server, peer := net.Pipe()
		defer server.Close()
		c := new(conn)
		client, ctx := coretest.Connect(t, coretest.Run(t, coretest.New(t).Config()), c)
		c.in = socket.Reader{Conn: server, Client: client}
		c.out.Init(server, client, c, 30*time.Second, new(socket.Pool[[]byte]))
		run(t, ctx, c, peer)
	})
}

func TestWakeUpsDoNotExtendTheIdleTimeout(t *testing.T) {
	withConn(t, func(t *testing.T, ctx context.Context, c *conn, _ net.Conn) {
		c.in.IdleTimeout = time.Minute
		time.AfterFunc(20*time.Second, c.in.Client.Wake)
		time.AfterFunc(40*time.Second, c.in.Client.Wake)
		began := time.Now()
		_, err := c.in.Read(ctx, make([]byte, 1))
		if waited := time.Since(began).Round(time.Second); !errors.Is(err, socket.ErrIdle) || waited != time.Minute || c.attended != 2 {
			t.Errorf("error %v after %v and %d wake-ups", err, waited, c.attended)
		}
	})
}

func TestReadReturnsTheContextCancellationCause(t *testing.T) {
	withConn(t, func(t *testing.T, ctx context.Context, c *conn, _ net.Conn) {
		ctx, cancel := context.WithCancelCause(ctx)
		time.AfterFunc(time.Hour, func() { cancel(core.ErrShutdown); c.Interrupt() })
		if _, err := c.in.Read(ctx, make([]byte, 1)); !errors.Is(err, core.ErrShutdown) {
			t.Errorf("got %v", err)
		}
	})
}

func TestWriterKeepsTheOrderOfSmallAndLargeItems(t *testing.T) {
	withConn(t, func(t *testing.T, _ context.Context, c *conn, peer net.Conn) {
		var want []byte
		for i, size := range []int{1, 70 << 10, 3, 2 << 20, 5} {
			item := bytes.Repeat([]byte{byte(i)}, size)
			want = append(want, item...)
			c.out.Send(item, 0)
		}
		done := c.out.Close([]byte("bye"))
		if c.out.Send([]byte("late"), 0) {
			t.Error("a closed writer has taken an item")
		}
		want = append(want, "bye"...)
		got := make([]byte, len(want))
		if _, err := io.ReadFull(peer, got); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the bytes differ, error %v", err)
		}
		<-done
		if c.written != 6 {
			t.Errorf("%d items were reported as written", c.written)
		}
	})
}

func TestBlockedWriteIsReportedAsStalledAndThenTimesOut(t *testing.T) {
	withConn(t, func(t *testing.T, ctx context.Context, c *conn, _ net.Conn) {
		c.out.Send([]byte("response"), socket.MaxPending+1)
		time.AfterFunc(time.Second, func() {
			if !c.out.Status().Stalled {
				t.Error("the connection is not reported as stalled")
			}
			c.out.Send([]byte("another"), 1)
		})
		began := time.Now()
		c.out.AwaitRoom(ctx)
		<-c.out.Close([]byte("bye"))
		if waited := time.Since(began); waited != 30*time.Second || len(c.failures) != 1 || !errors.Is(c.failures[0], os.ErrDeadlineExceeded) || c.written != 0 {
			t.Errorf("failures %v after %v, with %d items written", c.failures, waited, c.written)
		}
	})
}

func TestAHeartbeatFollowsHalfAnIntervalAfterTheLastWrite(t *testing.T) {
	withConn(t, func(t *testing.T, _ context.Context, c *conn, peer net.Conn) {
		defer c.out.SendHeartbeats(10*time.Second, []byte("h"), 1)()
		began := time.Now()
		time.AfterFunc(11*time.Second, func() { c.out.Send([]byte("m"), 0) })
		time.AfterFunc(18*time.Second, func() { c.out.Send(nil, 0) }) // writes nothing
		for _, want := range []float64{5, 10, 11, 16, 21} {
			if _, err := peer.Read(make([]byte, 1)); err != nil || time.Since(began).Seconds() != want {
				t.Fatalf("a write after %v (%v), want one after %vs", time.Since(began), err, want)
			}
		}
	})
}
