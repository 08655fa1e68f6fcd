package amqp10_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestSASLIsRequired(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := amqp10test.New(t, r.dial())
		if got := c.Header(wire10.HeaderAMQP); got != wire10.HeaderSASL {
			t.Errorf("header %q", got)
		}
		c.ExpectEOF()
	})
}

func TestLoginAndVHostRefusalsAreDelayed(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c, began := amqp10test.New(t, r.dial()), time.Now()
		if got := c.TryLogin("guest", "wrong"); got != wire10.SASLAuth || time.Since(began) < 3*time.Second {
			t.Errorf("outcome %d after %v", got, time.Since(began))
		}
		c.ExpectEOF()

		c, began = amqp10test.New(t, r.dial()), time.Now()
		c.Login("guest", "guest")
		c.Send(0, &wire10.Open{Hostname: "vhost:other"})
		c.ExpectEOF()
		if time.Since(began) < 3*time.Second {
			t.Errorf("closed after %v", time.Since(began))
		}
	})
}

func TestOpenAnnouncesLimitsAndCapabilities(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := amqp10test.New(t, r.dial())
		c.Login("guest", "guest")
		open := c.Open(&wire10.Open{ContainerID: "app", Hostname: "broker.example"})
		product, _ := open.Properties.Get("product")
		if open.MaxFrameSize != 131072 || open.ChannelMax != 63 || open.IdleTimeout != 30_000 || product != "RabbitMQ" ||
			!slices.Contains(open.OfferedCapabilities, "ANONYMOUS-RELAY") {
			t.Errorf("%+v", open)
		}
		if b := c.Begin(5); b.HandleMax != 255 || b.IncomingWindow != 400 || b.RemoteChannel != wire10.Some[uint16](5) {
			t.Errorf("%+v", b)
		}
		if info := r.broker.Connections("")[0]; info.VHost != "/" || info.ContainerID != "app" || info.Protocol != "AMQP 1-0" {
			t.Errorf("%+v", info)
		}
		c.Close()
	})
}

func TestCloseFrameExplainsWhyTheConnectionWasRefused(t *testing.T) {
	for want, test := range map[string]struct {
		open  wire10.Open
		level uint64
	}{
		"AMQP 1.0":       {level: level.Second},
		"idle-time-out":  {wire10.Open{IdleTimeout: 999}, level.Third},
		"max_frame_size": {wire10.Open{MaxFrameSize: 511}, level.Third},
	} {
		run(t, func(t *testing.T, r *rig) {
			r.SetLevel(test.level)
			c := amqp10test.New(t, r.dial())
			c.Login("guest", "guest")
			c.Open(&test.open)
			if e := amqp10test.Expect[*wire10.Close](c).Error; !strings.Contains(e.Description, want) {
				t.Errorf("%v, want %s", e, want)
			}
			c.ExpectEOF()
		})
	}
}

func TestIdleTimeoutsInBothDirections(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.Heartbeat = 10 * time.Second
		c := amqp10test.New(t, r.dial())
		c.Login("guest", "guest")
		c.Open(&wire10.Open{IdleTimeout: 2000})
		for range 40 { // about 40 s in total, which exceeds the server's idle timeout
			if f, err := c.Read(time.Second + time.Millisecond); err != nil || f.Body != nil {
				t.Fatalf("%v, %v; want a heartbeat", f, err)
			}
			c.Send(0, nil)
		}
		began := time.Now()
		e := amqp10test.Expect[*wire10.Close](c).Error
		if silent := time.Since(began); e.Condition != wire10.ResourceLimitExceeded || silent.Round(time.Second) != 20*time.Second {
			t.Errorf("%v after %v", e, silent)
		}
	})
}

func TestTheBrokerClosesWithAReason(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		r.broker.Close(r.broker.Connections("")[0].Name, "by an operator")
		if e := amqp10test.Expect[*wire10.Close](c).Error; e.Condition != wire10.ConnectionForced || e.Description != "by an operator" {
			t.Error(e)
		}
		c = r.connect()
		go r.stop()
		if e := amqp10test.Expect[*wire10.Close](c).Error; e.Condition != wire10.ConnectionForced || !strings.Contains(e.Description, "shutdown") {
			t.Error(e)
		}
	})
}

func TestRevokingWritePermissionEndsThePublishingSession(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		c.AttachSender(0, "/exchanges/amq.direct")
		r.Allow(".*", "^$", ".*")
		r.broker.Revise("guest")
		if e := amqp10test.Expect[*wire10.End](c).Error; e.Condition != wire10.UnauthorizedAccess {
			t.Error(e)
		}
	})
}

func TestReadingPausesWhileResponsesAreUnread(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		echo := c.Flow()
		echo.Echo = true
		frames := slices.Repeat(wire10.AppendFrame(nil, 0, echo), 1000)
		go func() {
			for err := error(nil); err == nil; {
				_, err = c.Conn.Write(frames)
			}
		}()
		synctest.Wait()
		if pending := r.broker.Connections("")[0].Pending; pending < 1<<20 || pending > 2<<20 {
			t.Errorf("%d bytes are pending", pending)
		}
	})
}
