package amqp091_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// alarms is a fake source of resource alarms, set per queue.
type alarms struct {
	mu      sync.Mutex
	reasons map[queue.ID]string
	changed chan struct{}
}

func newAlarms() *alarms {
	return &alarms{reasons: make(map[queue.ID]string), changed: make(chan struct{})}
}

func (a *alarms) Blocked(to []queue.ID) (string, <-chan struct{}, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, id := range to {
		if reason := a.reasons[id]; reason != "" {
			return reason, a.changed, true
		}
	}
	return "", nil, false
}

func (a *alarms) set(b *coretest.Broker, queue, reason string) {
	id := b.Queue("/", queue).ID
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reasons[id] = reason
	close(a.changed)
	a.changed = make(chan struct{})
}

// withAlarms runs f in virtual time with fake alarms and the queues "short" and "roomy".
func withAlarms(t *testing.T, f func(t *testing.T, a *alarms, b *coretest.Broker, l *core.Broker, c *amqptest.Client)) {
	var a *alarms
	bubble(t, func(t *testing.T, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "short"})
		c.Declare(1, &wire.QueueDeclare{Queue: "roomy"})
		f(t, a, b, l, c)
	}, func(c *amqptest.Config) {
		a = newAlarms()
		c.Alarms = a
	})
}

// During each alarm on its target queue, a publisher receives connection.blocked once. It receives connection.unblocked when the alarm
// clears. Other publishers are unaffected (compatibility rows B18, Q5, L1).
func TestB18Blocked(t *testing.T) {
	withAlarms(t, func(t *testing.T, a *alarms, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
		for _, reason := range []string{"low on memory", "low on disk & memory"} {
			a.set(b, "short", reason)
			fill(c, 1, "roomy", 0, 1)
			c.Counts(1, "roomy")
			go fill(c, 1, "short", 0, 1) // in a goroutine, because the pipe is unbuffered
			if m := amqptest.Expect[*wire.ConnectionBlocked](c, 0); m.Reason != reason {
				t.Errorf("reason %q, want %q", m.Reason, reason)
			}
			if infos := l.Connections(""); len(infos) != 1 || infos[0].State != "blocked" || infos[0].Blocked != reason {
				t.Errorf("listed as %+v", infos)
			}
			time.Sleep(time.Hour)
			a.set(b, "roomy", "") // notify the broker although no alarm has changed
			synctest.Wait()
			a.set(b, "short", "")
			amqptest.Expect[*wire.ConnectionUnblocked](c, 0)
			synctest.Wait()
		}
		if ready, _ := c.Counts(1, "short"); ready != 2 {
			t.Errorf("%d ready, want 2", ready)
		}
		if state := l.Connections("")[0].State; state != "running" {
			t.Errorf("state %q", state)
		}
	})
}

// Alarms do not affect consumers, even on a blocked connection (compatibility row B18).
func TestB18AlarmsDoNotBlockConsumers(t *testing.T) {
	withAlarms(t, func(t *testing.T, a *alarms, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Consume(1, &wire.BasicConsume{Queue: "roomy"})
		a.set(b, "short", "low on disk")
		fill(c, 1, "roomy", 0, 1)
		expectDeliveries(t, c, 1, 0, 1, false)
		go fill(c, 1, "short", 0, 1)
		amqptest.Expect[*wire.ConnectionBlocked](c, 0)
		b.Put("/", "roomy", "more")
		if _, body := c.Delivery(1); body != "more" {
			t.Errorf("delivered %q", body)
		}
	})
}

// A client without the connection.blocked capability is blocked silently. An operator or a closed socket can still end a blocked connection
// (compatibility row B18).
func TestB18BlockedConnectionsCanBeClosed(t *testing.T) {
	withAlarms(t, func(t *testing.T, a *alarms, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
		a.set(b, "short", "low on disk")
		go fill(c, 1, "short", 0, 1)
		amqptest.Expect[*wire.ConnectionBlocked](c, 0)
		if !l.Close(l.Connections("")[0].Name, "maintenance") || l.Close("nobody", "") {
			t.Error("Close misreported whether the connection exists")
		}
		c.ExpectClose(320, "CONNECTION_FORCED - maintenance")
	})
	synctest.Test(t, func(t *testing.T) {
		b, a := coretest.New(t), newAlarms()
		ln := newPipeListener()
		cfg := amqptest.NewConfig(b)
		cfg.Alarms = a
		l, stop := amqptest.Run(t, ln, cfg)
		defer stop()
		c := amqptest.NewClient(t, ln.dial())
		startOk := amqptest.DefaultStartOk()
		startOk.ClientProperties = nil
		c.Login(startOk)
		c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096, Heartbeat: 10}, &wire.ConnectionOpen{VirtualHost: "/"})
		amqptest.Expect[*wire.ConnectionOpenOk](c, 0)
		c.Channel(1)
		c.Declare(1, &wire.QueueDeclare{Queue: "short"})
		a.set(b, "short", "low on disk")
		go fill(c, 1, "short", 0, 1)
		reading := make(chan struct{})
		go func() { // reads heartbeats for a while, but sends none
			defer close(reading)
			for range 10 {
				c.Conn.SetReadDeadline(time.Time{})
				var b [64]byte
				if _, err := c.Conn.Read(b[:]); err != nil {
					t.Error(err)
				}
			}
		}()
		time.Sleep(40 * time.Second)
		if l.Open() != 1 {
			t.Error("a blocked client's silence counts")
		}
		<-reading
		c.Conn.Close()
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if l.Open() != 0 {
			t.Error("a dead socket is not noticed")
		}
	})
}
