//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// publishKeyed publishes messages and waits for the confirms. Each message's "key" header is the first letter of its body.
func publishKeyed(c *Cluster, m *Machine, queue, bodies string) {
	c.tb.Helper()
	s := c.Publisher("publisher", m)
	for body := range strings.FieldsSeq(bodies) {
		s.mustPublish(&wire.BasicPublish{RoutingKey: queue}, wire.Properties{Headers: wire.Table{"key": body[:1]}}, body)
	}
	s.AwaitConfirms(10 * time.Second)
	s.Abort()
}

func consumeWith(c *Cluster, m *Machine, queue string, prefetch uint16, args wire.Table) *Script {
	c.tb.Helper()
	s := c.Connect("consumer", m)
	s.Must(&wire.BasicQos{PrefetchCount: prefetch}, &wire.BasicConsume{Queue: queue, ConsumerTag: "c", Arguments: args})
	return s
}

// wantReceived checks all deliveries to s so far. It waits long enough to detect an extra delivery.
func wantReceived(t *testing.T, what string, s *Script, want string) {
	t.Helper()
	s.Deliveries(len(strings.Fields(want)), 20*time.Second)
	time.Sleep(time.Second)
	if got := s.Deliveries(0, 0); got != want {
		t.Fatalf("%s: got %q, want %q", what, got, want)
	}
}

func TestMessageGroupsSurviveFailoverAndRestart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		setup := c.Connect("setup", c.Machines[0])
		setup.Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-group-key": "header:key", "x-queue-type": "quorum"}})
		if leads := c.Leads("q"); leads != 0 {
			t.Fatalf("n%d leads the queue, want n1", leads+1)
		}
		one := consumeWith(c, c.Machines[1], "q", 1, nil)
		publishKeyed(c, c.Machines[2], "q", "a1 a2 b1 a3 b2")
		wantReceived(t, "the first consumer", one, "a1")
		two := consumeWith(c, c.Machines[2], "q", 10, nil)
		wantReceived(t, "the second consumer", two, "b1 b2")
		var stats struct {
			Key     string `json:"group_key"`
			Owned   int    `json:"group_keys_owned"`
			Waiting int    `json:"messages_waiting_for_key"`
		}
		setup.api(c.Machines[1], http.MethodGet, "/api/queues/%2F/q", "", &stats)
		if stats.Key != "header:key" || stats.Owned != 2 || stats.Waiting != 2 {
			t.Errorf("the API reports %+v", stats)
		}

		c.Machines[0].Kill()
		time.Sleep(5 * time.Second) // publish only after the failover, because the new leader may flag older messages as redelivered
		publishKeyed(c, c.Machines[2], "q", "c1")
		wantReceived(t, "after the failover", two, "b1 b2 c1")
		one.Must(&wire.BasicCancel{ConsumerTag: "c"})
		wantReceived(t, "after the owner is canceled", two, "b1 b2 c1")
		one.Ack()
		wantReceived(t, "after its acknowledgement", two, "b1 b2 c1 a2* a3*")

		c.Machines[0].Start()
		c.AwaitReady(time.Minute)
		c.restartAll((*Machine).Kill)
		wantReceived(t, "after the restart", consumeWith(c, c.Machines[1], "q", 1, nil), "a2*")
		wantReceived(t, "after the restart", consumeWith(c, c.Machines[2], "q", 10, nil), "b1* b2* c1*")
	})
}

// A consumer's node batches acknowledgements for 20 ms. That delay must not limit the throughput of messages that share a group key.
func TestAckBatchingDoesNotThrottleAMessageGroup(t *testing.T) {
	const messages = 60
	directed(t, func(t *testing.T, c *Cluster) {
		c.Connect("setup", c.Machines[0]).Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-group-key": "header:key"}})
		publishKeyed(c, c.Machines[0], "q", strings.Repeat("a ", messages))
		arrived := make(chan time.Time, messages)
		for _, m := range c.Machines[1:] {
			client, err := c.Dial("consumer", m, events{deliver: func(cl *Client, d *wire.BasicDeliver, _ string) {
				arrived <- time.Now()
				if err := cl.Send(&wire.BasicAck{DeliveryTag: d.DeliveryTag}); err != nil {
					t.Error(err)
				}
			}})
			if err != nil {
				t.Fatal(err)
			}
			(&Script{Client: client, tb: t}).Must(&wire.BasicQos{PrefetchCount: 1}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		}
		if !c.Await(10*time.Second, "all deliveries", func() bool { return len(arrived) == messages }) {
			return
		}
		first := <-arrived
		for range messages - 2 {
			<-arrived
		}
		if took := (<-arrived).Sub(first); took > messages*10*time.Millisecond {
			t.Errorf("%d messages of one key took %v", messages, took)
		}
	})
}

func TestQueueFiltersSurviveFailoverAndRestart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		selectRed := wire.Table{"x-filter": "key = 'r'"}
		red := consumeWith(c, c.Machines[1], "q", 10, selectRed)
		publishKeyed(c, c.Machines[2], "q", "b1 r1 b2 g1")
		wantReceived(t, "the red consumer", red, "r1")
		wantReceived(t, "the blue consumer", consumeWith(c, c.Machines[2], "q", 1, wire.Table{"x-filter": "key = 'b'"}), "b1")
		c.Machines[0].Kill()
		time.Sleep(5 * time.Second) // publish only after the failover, because the new leader may flag older messages as redelivered
		publishKeyed(c, c.Machines[2], "q", "g2 r2")
		wantReceived(t, "after the failover", red, "r1 r2")
		c.Machines[0].Start()
		c.AwaitReady(time.Minute)
		c.restartAll((*Machine).Kill)
		c.Await(time.Minute, "the cluster is complete", c.settled)
		red = consumeWith(c, c.Machines[1], "q", 10, selectRed)
		wantReceived(t, "after the restart", red, "r1* r2*")

		rec := c.Machines[2].request(http.MethodPut, "/api/policies/%2F/groups",
			`{"pattern":"^q$","definition":{"group-key":"header:key"}}`)
		if rec.Code != http.StatusCreated {
			t.Fatalf("set the policy: %d %s", rec.Code, rec.Body)
		}
		_, closed := red.reply()
		_, refused := c.Connect("late", c.Machines[2]).Call(&wire.BasicConsume{Queue: "q", ConsumerTag: "c", Arguments: selectRed})
		for _, err := range []error{closed, refused} {
			if codeOf(err) != 406 || !strings.Contains(err.Error(), "message groups") {
				t.Errorf("a filter on a queue with groups: %v, want a 406", err)
			}
		}
		wantReceived(t, "a consumer without a filter", consumeWith(c, c.Machines[2], "q", 10, nil), "b1* r1* b2* g1* g2* r2*")
	})
}
