package stomp

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
)

func TestSubscribeReceiptIsSentBeforeTheFirstMessage(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		a.send("SEND|destination:q", "SUBSCRIBE|id:1|destination:q|receipt:r")
		a.expect("RECEIPT")
		a.expect("MESSAGE")
	})
}

func TestAckAfterUnsubscribe(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		a.send("SUBSCRIBE|id:1|destination:q|ack:client", "SEND|destination:q||old")
		old := a.expect("MESSAGE||old").Header("ack")
		a.send("UNSUBSCRIBE|id:1", "SEND|destination:q||new")
		a.expectNothing()
		a.send("SUBSCRIBE|id:1|destination:q|ack:client")
		a.send("ACK|id:" + a.expect("MESSAGE||new").Header("ack"))
		if n := r.Held("/", "q"); n != 1 {
			t.Fatalf("%d messages are unacknowledged, want that of the old subscription", n)
		}
		a.send("ACK|id:"+old, "UNSUBSCRIBE|id:1")
		if held, ready := r.Held("/", "q"), r.ready("q"); held != 0 || ready != 0 {
			t.Errorf("%d messages are unacknowledged and %d ready", held, ready)
		}
		a.send("ACK|id:" + old)
		a.expect("ERROR|message:Subscription not found")
	})
}

func TestConsumerTimeoutAppliesAfterUnsubscribe(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.connect(), r.connect()
		for c, destination := range map[*client]string{a: "q", b: "/topic/k"} {
			c.send("SUBSCRIBE|id:1|ack:client|destination:"+destination, "SEND|destination:"+destination)
			c.expect("MESSAGE")
			c.send("UNSUBSCRIBE|id:1")
		}
		time.Sleep(30 * time.Minute)
		b.expectNothing() // no acknowledgement timeout, because b's message was deleted with its queue
		if n := r.ready("q"); n != 1 {
			t.Fatalf("%d messages were requeued, want 1", n)
		}
		a.expectLast("ERROR|message:precondition_failed|subscription:1||timed out")
		if n := r.Failures("/", "q"); n != 0 {
			t.Errorf("the timeout counted as %d failed deliveries", n)
		}
	})
}

func TestAckNeedsAnOutstandingMessageOfThisSession(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{"@@1", "@@0", "unknown delivery tag 0"},
		{"@@1", "@@2", "unknown delivery tag 2"},
		{"session-", "other-", "another connection"},
	} {
		run(t, func(t *testing.T, r *rig) {
			a := r.connect()
			a.send("SUBSCRIBE|id:1|destination:q|ack:client", "SEND|destination:q")
			a.send("ACK|id:" + strings.Replace(a.expect("MESSAGE").Header("ack"), c.old, c.new, 1))
			a.expect("ERROR||" + c.want)
			a.Close() // the last case leaves the connection open
			if n := r.ready("q"); n != 1 {
				t.Errorf("%s: %d messages were requeued, want 1", c.want, n)
			}
		})
	}
}

func TestServerEndsASubscription(t *testing.T) {
	for want, cause := range map[string]func(*rig){
		"access_refused|subscription:1": func(r *rig) {
			r.Allow(".*", ".*", "^amq")
			r.broker.Revise("guest")
		},
		"precondition_failed|subscription:1||timed out": func(*rig) { time.Sleep(30 * time.Minute) },
		"connection_forced||shutdown":                   func(r *rig) { r.stop() },
	} {
		run(t, func(t *testing.T, r *rig) {
			a := r.connect()
			a.send("SUBSCRIBE|id:1|destination:q|ack:client", "SEND|destination:q|reply-to:/temp-queue/t")
			temp := strings.TrimPrefix(a.expect("MESSAGE").Header("reply-to"), replyQueuePrefix)
			cause(r)
			a.expectLast("ERROR|message:" + want)
			if n := r.ready("q"); n != 1 || r.Queue("/", temp) != nil || r.broker.Open() != 0 {
				t.Errorf("%s: %d requeued, temp queue %v, %d connections", want, n, r.Queue("/", temp), r.broker.Open())
			}
		})
	}
}

func TestRefusedSubscriptionLeavesADurableQueueIntact(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		const subscribe = "SUBSCRIBE|id:d|destination:/topic/k|durable:true|auto-delete:false"
		a := r.connect()
		a.send(subscribe, "UNSUBSCRIBE|id:d", "SEND|destination:/topic/k")
		r.Topic = &auth.TopicPermission{Read: "^$", Write: ".*"}
		a.send(subscribe)
		a.expectLast("ERROR|message:access_refused")
		if n := r.ready(subscriptionQueueName("k", "d")); n != 1 {
			t.Errorf("the queue has %d messages, want 1", n)
		}
	})
}

func TestClientThatDoesNotRead(t *testing.T) {
	for _, shutdown := range []bool{false, true} {
		run(t, func(t *testing.T, r *rig) {
			a := r.dialRaw()
			must(a.Connect())
			must(0, a.Send("SUBSCRIBE", nil, "id:1", "destination:q", "ack:client"))
			synctest.Wait()
			for range 50 {
				r.Put("/", "q", strings.Repeat("x", 100_000))
			}
			if n := r.ready("q"); n < 30 {
				t.Errorf("only %d of 50 messages stayed in the queue", n)
			}
			if !shutdown {
				time.Sleep(31 * time.Second)
			} else {
				began := time.Now()
				r.stop()
				if time.Since(began) > 2*socket.LastFramesTimeout {
					t.Errorf("the shutdown took %v of virtual time", time.Since(began))
				}
			}
			if n := r.ready("q"); n != 50 {
				t.Errorf("%d of 50 messages are back in the queue", n)
			}
		})
	}
}

// framePerWrite fails the test if a write is not exactly one frame.
type framePerWrite struct {
	net.Conn
	t *testing.T
}

func (w framePerWrite) Write(b []byte) (int, error) {
	if strings.Index(string(b), "\x00\n") != len(b)-2 {
		w.t.Errorf("wrote %q", b)
	}
	return w.Conn.Write(b)
}

func TestWebSocketGetsOneFramePerWrite(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.accept = func(c *listener.Conn) { c.WebSocket, c.Conn = true, framePerWrite{c.Conn, t} }
		a := r.connect()
		a.send("SEND|destination:q", "SEND|destination:q", "SUBSCRIBE|id:1|destination:q|receipt:r")
		a.expect("RECEIPT")
		a.expect("MESSAGE")
		a.expect("MESSAGE")
	})
}

func TestDisconnectDoesNotWaitForServerNamedQueueDeletion(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.KeepUnused() // only an explicit deletion removes a queue
		a := r.connect()
		a.send("SUBSCRIBE|id:1|destination:/topic/k", "SUBSCRIBE|id:2|destination:/topic/k|x-queue-name:named")
		consumers := r.broker.Consumers()
		a.send("DISCONNECT|receipt:r")
		a.expectLast("RECEIPT")
		for _, k := range consumers {
			if _, _, err := r.Counts(t.Context(), k.Queue); (err != nil) != (k.Tag == "T_2") {
				t.Errorf("the queue of %s: %v; want only the named queue deleted before the receipt", k.Tag, err)
			}
		}
	})
}
