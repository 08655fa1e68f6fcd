package amqp091_test

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/budget"
)

func TestUnreadReturnsOfAllConnectionsShareOneLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pool, size, count = 128 << 10, 4000, 150
		ln, cfg := newPipeListener(), amqptest.NewConfig(coretest.New(t))
		cfg.Memory = budget.New(2 * 16 * pool) // one virtual host gets half of the node's pool
		_, stop := amqptest.Run(t, ln, cfg)
		defer stop()
		frames := wire.AppendMethodFrame(nil, 1, &wire.BasicPublish{RoutingKey: "nowhere", Mandatory: true})
		frames = wire.AppendContent(frames, 1, 131072, wire.ClassBasic, []byte{0, 0}, make([]byte, size))
		flood := func(sent *atomic.Int64) io.ReadCloser {
			c := amqptest.NewClient(t, ln.dial())
			c.Login(amqptest.DefaultStartOk())
			c.OpenVHost("/")
			c.Channel(1)
			go func() {
				for range count {
					_, err := c.Conn.Write(frames)
					if err != nil {
						return // the test has closed the connection
					}
					sent.Add(size)
				}
			}()
			synctest.Wait()
			return c.Conn
		}
		var sentFirst, sentSecond atomic.Int64
		first, second := flood(&sentFirst), flood(&sentSecond)
		if sentFirst.Load() > 2*pool || sentSecond.Load() >= pool {
			t.Errorf("the node read %d and %d bytes with a pool of %d", sentFirst.Load(), sentSecond.Load(), pool)
		}
		go io.Copy(io.Discard, second)
		synctest.Wait()
		if sentSecond.Load() != size*count {
			t.Errorf("a client that reads could send only %d bytes while the pool was used up", sentSecond.Load())
		}
		first.Close()
		time.Sleep(time.Second)
		for _, d := range []budget.Direction{budget.ReadAhead, budget.Responses} {
			share := cfg.Memory.Share(d, func() string { return "/" })
			free := share.Resize(pool + budget.ShareFloor)
			if !free {
				t.Errorf("pool %d is still in use", d)
			}
		}
	})
}
