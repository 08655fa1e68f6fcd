//go:build system

package sim

import (
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// pollUntilEmpty counts the messages that basic.get returns before the first empty response.
func (s *Script) pollUntilEmpty(queue string) (n int) {
	s.tb.Helper()
	for ; ; n++ {
		reply, err := s.Call(&wire.BasicGet{Queue: queue, NoAck: true})
		if err != nil {
			s.tb.Fatal(err)
		}
		if _, ok := reply.(*wire.BasicGetOk); !ok {
			return n
		}
	}
}

func TestPollersOfARateLimitedQueueGetTheirShare(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		setup := c.Publisher("setup", c.Machines[0])
		setup.Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-max-delivery-rate": int32(4)}})
		fill := func(n int) {
			setup.PublishTo("q", numbers(1, n)...)
			setup.AwaitConfirms(5 * time.Second)
		}
		for _, m := range c.Machines {
			fill(9)
			began := time.Now()
			if n, took := c.Connect("poller", m).pollUntilEmpty("q"), time.Since(began); n != 9 || took < 1800*time.Millisecond || took > 3*time.Second {
				t.Fatalf("a poller on %s got %d messages in %v, want 9 in about 2 s", m.Name, n, took)
			}
		}

		fill(40)
		var got []any
		setup.api(c.Machines[1], http.MethodPost, "/api/queues/%2F/q/get", `{"ackmode":"ack_requeue_false","count":100,"encoding":"auto"}`, &got)
		if len(got) < 19 || len(got) > 22 {
			t.Errorf("an HTTP request got %d messages, want those of 5 s", len(got))
		}
		if rest := setup.pollUntilEmpty("q"); len(got)+rest != 40 {
			t.Errorf("the request got %d of 40 messages and left %d", len(got), rest)
		}

		fill(20)
		c.Connect("consumer", c.Machines[1]).Must(&wire.BasicConsume{Queue: "q", NoAck: true})
		if n := c.Connect("poller", c.Machines[2]).pollUntilEmpty("q"); n < 9 || n > 10 {
			t.Errorf("beside a consumer, a poller got %d of 20 messages, want half", n)
		}
	})
}

func TestAConsumerTimeoutPolicyReachesTheConsumersOfEveryNode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		setup := c.Connect("setup", c.Machines[0])
		setup.Must(&wire.QueueDeclare{Queue: "q", Durable: true})
		for _, m := range c.Machines {
			c.Connect("consumer", m).Must(&wire.BasicConsume{Queue: "q"})
		}
		mustCall(t, c.Machines[0], http.MethodPut, "/api/policies/%2F/p", `{"pattern":"q","apply-to":"queues","definition":{"consumer-timeout":7000}}`,
			http.StatusCreated, nil)
		time.Sleep(time.Second)
		var consumers []struct {
			Timeout int `json:"consumer_timeout"`
		}
		setup.api(c.Machines[0], http.MethodGet, "/api/consumers", "", &consumers)
		if len(consumers) != len(c.Machines) {
			t.Errorf("%d consumers are listed", len(consumers))
		}
		for _, k := range consumers {
			if k.Timeout != 7000 {
				t.Errorf("a consumer has a timeout of %d ms, want 7000", k.Timeout)
			}
		}
	})
}
