//go:build system

package sim

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// api calls a node's HTTP API, requires status 200, and decodes the response.
func (s *Script) api(m *Machine, method, path, body string, answer any) {
	s.tb.Helper()
	mustCall(s.tb, m, method, path, body, http.StatusOK, answer)
}

// browsed lists a queue's messages through a node, page by page.
func (s *Script) browsed(m *Machine, queue string) string {
	s.tb.Helper()
	var list []string
	for after := uint64(0); ; {
		var page struct {
			Messages []struct {
				State, Payload string
				Redelivered    bool
			}
			Next *uint64
		}
		s.api(m, "GET", fmt.Sprintf("/api/warren/queues/%%2F/%s/messages?limit=2&after=%d", queue, after), "", &page)
		for _, got := range page.Messages {
			list = append(list, got.Payload+strings.TrimPrefix("-"+got.State, "-ready")+mark(got.Redelivered))
		}
		if page.Next == nil {
			return strings.Join(list, " ")
		}
		after = *page.Next
	}
}

func mark(redelivered bool) string {
	if redelivered {
		return "*"
	}
	return ""
}

// Browsing and single-message operations work for every queue type and through any node. Browsing does not affect
// consumers.
func TestMessageOperationsWorkThroughAnyNode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		here, there := c.Machines[0], c.Machines[2]
		p := c.Connect("p", here)
		p.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "other", Durable: true},
			&wire.QueueDeclare{Queue: "stream", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
		p.PublishTo("stream", "1", "2", "3")
		p.AwaitConfirms(time.Second)
		if got := p.browsed(there, "stream"); got != "1 2 3" {
			t.Errorf("the stream has %s", got)
		}
		for _, q := range []string{"replicated", "transient"} {
			p.Must(&wire.QueueDeclare{Queue: q, Durable: q == "replicated"})
			p.PublishTo(q, "1", "2", "3", "4", "5", "6")
			p.AwaitConfirms(time.Second)
			k := c.Connect("k", c.Machines[1])
			k.Must(&wire.BasicQos{PrefetchCount: 1}, &wire.BasicConsume{Queue: q, ConsumerTag: "c"})
			k.Deliveries(1, time.Second)
			if got := p.browsed(there, q); got != "1-unacknowledged 2 3 4 5 6" {
				t.Errorf("%s has %s", q, got)
			}
			for _, o := range []struct{ what, body, want string }{
				{"delete", `{"numbers":[1,3]}`, "map[done:1 failed:0 held:1 next:<nil> unacknowledged:1]"},
				{"move", `{"filter":{"text":"5"},"to":{"queue":"other"}}`, "map[done:1 failed:0 held:0 next:<nil> unacknowledged:0]"},
				{"requeue", `{"numbers":[4]}`, "map[done:0 failed:1 held:0 next:<nil> reason:not moved: the message was never dead-lettered unacknowledged:0]"},
			} {
				var done map[string]any
				p.api(there, "POST", "/api/warren/queues/%2F/"+q+"/messages/"+o.what, o.body, &done)
				if got := fmt.Sprint(done); got != o.want {
					t.Errorf("%s: %s %s: %s", q, o.what, o.body, got)
				}
			}
			k.Ack()
			for n := 2; n <= 4; n++ {
				k.Deliveries(n, time.Second)
				k.Ack()
			}
			if got := k.Deliveries(4, time.Second); got != "1 2 4 6" {
				t.Errorf("the consumer of %s has %s", q, got)
			}
			k.Abort()
		}
		if got := p.browsed(there, "other"); got != "5 5" {
			t.Errorf("moved were %s", got)
		}
	})
}

func TestADelayedMessageCanBeBrowsedAndReleasedEarly(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		here, there := c.Machines[0], c.Machines[1]
		s := c.Connect("s", here)
		s.Must(&wire.QueueDeclare{Queue: "q", Durable: true},
			&wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
			&wire.QueueBind{Queue: "q", Exchange: "later"})
		var routed, done map[string]any
		s.api(here, "POST", "/api/exchanges/%2F/later/publish", `{"routing_key":"","payload":"x","payload_encoding":"string","properties":{"headers":{"x-delay":3600000}}}`, &routed)
		var delayed struct {
			Messages []struct {
				Number  int64
				Expires int64 `json:"expires_at"`
			}
		}
		s.api(there, "GET", "/api/warren/exchanges/%2F/later/messages", "", &delayed)
		if len(delayed.Messages) != 1 || time.Until(time.UnixMilli(delayed.Messages[0].Expires)).Round(time.Minute) != time.Hour {
			t.Fatalf("%v: the exchange keeps %+v", routed, delayed)
		}
		s.api(there, "POST", "/api/warren/exchanges/%2F/later/messages/requeue", fmt.Sprintf(`{"numbers":[%d]}`, delayed.Messages[0].Number), &done)
		if got := s.browsed(there, "q"); got != "x" {
			t.Errorf("%v: the queue has %q", done, got)
		}
	})
}

// The leader fails first, and then all nodes fail. A delayed message must still arrive once and on time. The messages kept by an
// x-recent-history exchange must also survive and reach newly bound queues.
func TestDelayedMessageSurvivesFailoverAndClusterRestart(t *testing.T) {
	for name, end := range map[string]func(*Machine){"kill": (*Machine).Kill, "power cut": (*Machine).Crash} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				const delay = 2 * time.Minute
				s := c.Connect("s", c.Machines[1]) // this node leads the queues declared below
				s.Must(&wire.QueueDeclare{Queue: "q", Durable: true}, &wire.QueueDeclare{Queue: "late", Durable: true},
					&wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
					&wire.ExchangeDeclare{Exchange: "past", Type: "x-recent-history", Durable: true},
					&wire.QueueBind{Queue: "q", Exchange: "later"})
				var routed map[string]any
				for _, to := range []string{"later", "past"} {
					s.api(c.Machines[0], "POST", "/api/exchanges/%2F/"+to+"/publish", fmt.Sprintf(
						`{"routing_key":"","payload":"x","payload_encoding":"string","properties":{"headers":{"x-delay":%d}}}`, delay.Milliseconds()), &routed)
				}
				published := time.Now()
				s.Abort()

				end(c.Machines[1])
				time.Sleep(20 * time.Second)
				if leads := c.Leads("q"); leads == 1 {
					t.Error("leadership has not moved")
				}
				end(c.Machines[0])
				end(c.Machines[2])
				c.Start()
				if !c.AwaitReady(time.Minute) {
					return
				}
				k := c.Connect("k", c.Machines[2])
				k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				got := k.Deliveries(1, 2*delay)
				if waited := time.Since(published); got != "x" || waited < delay || waited > delay+2*time.Second {
					t.Errorf("%q came after %v, want x after %v", got, waited, delay)
				}
				k.Must(&wire.QueueBind{Queue: "late", Exchange: "past"}, &wire.BasicConsume{Queue: "late", ConsumerTag: "late"})
				k.Deliveries(2, 10*time.Second)
				time.Sleep(delay) // wait for any duplicate
				if got := k.Deliveries(2, 0); got != "x x" {
					t.Errorf("all in all %q came, want one of each exchange", got)
				}
			})
		})
	}
}
