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

func mustRequest(t *testing.T, m *Machine, method, path, body string) {
	t.Helper()
	if r := m.request(method, path, body); r.Code >= 300 {
		t.Fatalf("%s %s: %d %s", method, path, r.Code, r.Body)
	}
}

// closeConnection returns when connection.close-ok arrives.
func closeConnection(s *Script) {
	s.tb.Helper()
	if err := s.write(wire.AppendMethodFrame(nil, 0, &wire.ConnectionClose{ReplyCode: 200})); err != nil {
		s.tb.Fatal(err)
	}
	if _, err := s.reply(); err != nil && len(s.replies) == 0 {
		s.tb.Fatal(err)
	}
}

func TestADeclareOrBindThatChangesNothingWritesNothing(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		leader, follower := byMetaRole(c)
		for _, m := range []*Machine{leader, follower} {
			s := c.Connect("client", m)
			define := func() {
				s.Must(
					&wire.ExchangeDeclare{Exchange: "x", Type: "direct", Durable: true},
					&wire.ExchangeDeclare{Exchange: "history", Type: "x-recent-history", AutoDelete: true},
					&wire.QueueDeclare{Queue: "q", Durable: true},
					&wire.QueueDeclare{Queue: "expiring", Durable: true, AutoDelete: true, Arguments: wire.Table{"x-expires": int32(600_000)}},
					&wire.QueueDeclare{Queue: m.Name, Exclusive: true},
					&wire.QueueBind{Queue: "q", Exchange: "x", RoutingKey: "k", Arguments: wire.Table{"a": int32(1)}},
					&wire.QueueBind{Queue: m.Name, Exchange: "history"},
					&wire.ExchangeBind{Source: "amq.topic", Destination: "x"},
					&wire.QueueUnbind{Queue: "q", Exchange: "x", RoutingKey: "missing"},
					&wire.ExchangeUnbind{Source: "x", Destination: "missing"},
					&wire.QueueDelete{Queue: "missing"},
					&wire.ExchangeDelete{Exchange: "missing"},
				)
				mustRequest(t, m, "PUT", "/api/exchanges/%2F/x", `{"type":"direct","durable":true}`)
				mustRequest(t, m, "PUT", "/api/queues/%2F/q", `{"durable":true}`)
				mustRequest(t, m, "POST", "/api/bindings/%2F/e/x/q/q", `{"routing_key":"http"}`)
				mustRequest(t, m, "POST", "/api/definitions/%2F", `{"queues":[{"name":"q","durable":true}],
					"exchanges":[{"name":"x","type":"direct","durable":true}],
					"bindings":[{"source":"x","destination":"q","destination_type":"queue","routing_key":"http"}]}`)
				time.Sleep(500 * time.Millisecond)
			}
			define()
			if syncs, _ := c.Measure(define); syncs != (Syncs{}) {
				t.Errorf("repeating the definitions through %s caused syncs: %+v", m.Name, syncs)
			}
		}
	})
}

// replyQueueDrops lists the ways to drop a temporary queue that has the consumer "c".
var replyQueueDrops = []struct {
	name       string
	autoDelete bool // whether the queue must be auto-delete
	drop       func(s *Script, queue string)
}{
	{"cancel", true, func(s *Script, _ string) { s.Must(&wire.BasicCancel{ConsumerTag: "c"}) }},
	{"channel.close", true, func(s *Script, _ string) { s.Must(&wire.ChannelClose{ReplyCode: 200}) }},
	{"queue.delete", false, func(s *Script, queue string) { s.Must(&wire.QueueDelete{Queue: queue}) }},
	{"connection.close", false, func(s *Script, _ string) { closeConnection(s) }},
}

// replyClient is like Connect, but lets the broker cancel consumers, and signals each delivery.
func replyClient(c *Cluster, m *Machine) (*Script, <-chan struct{}) {
	delivered := make(chan struct{}, 1)
	cl, err := c.Dial("client", m, events{deliver: func(*Client, *wire.BasicDeliver, string) { delivered <- struct{}{} }, cancelled: func() {}})
	if err != nil {
		c.tb.Fatal(err)
	}
	return &Script{Client: cl, tb: c.tb}, delivered
}

func TestATemporaryReplyQueueCostsOneMetadataCommit(t *testing.T) {
	const sync = 40 * time.Millisecond
	directed(t, func(t *testing.T, c *Cluster) {
		leader, follower := byMetaRole(c)
		c.SlowDisks(sync)
		for _, m := range []*Machine{leader, follower} {
			responder := c.Connect("responder", follower)
			_, commit := c.Measure(func() { c.Connect("setup", m).Must(&wire.ExchangeDeclare{Exchange: m.Name, Type: "direct"}) })
			for _, d := range replyQueueDrops {
				for _, q := range []wire.QueueDeclare{
					{Exclusive: true}, {AutoDelete: true}, {Exclusive: true, AutoDelete: true},
					{Queue: "reply", Exclusive: true}, {Queue: "reply", AutoDelete: true}, {Queue: "reply", Exclusive: true, AutoDelete: true},
				} {
					if d.autoDelete && !q.AutoDelete {
						continue
					}
					// Each call starts while the previous call's deletion is still uncommitted.
					syncs, took := c.Measure(func() {
						s, delivered := replyClient(c, m)
						defer s.Abort()
						ok, err := s.Call(&q)
						if err != nil {
							t.Fatal(err)
						}
						name := ok.(*wire.QueueDeclareOk).Queue
						s.Must(&wire.BasicConsume{Queue: name, ConsumerTag: "c", NoAck: true})
						responder.PublishTo(name, "reply")
						select {
						case <-delivered:
						case <-time.After(time.Second):
							t.Fatal("no reply")
						}
						d.drop(s, name)
					})
					if syncs.Meta > 1 || took > commit+sync/2 {
						t.Errorf("%+v, dropped by %s through %s: %d writes in %v, want one commit of %v", q, d.name, m.Name, syncs.Meta, took, commit)
					}
				}
			}
			time.Sleep(time.Second)
		}
	})
}

// Each check is the first operation after the drop, so it runs before the deletion is committed.
func TestADroppedTemporaryQueueIsGoneOnEveryNode(t *testing.T) {
	type check func(*Script, *Machine) error
	notFound := func(m wire.Method) check {
		return func(s *Script, _ *Machine) error {
			if _, err := s.Call(m); codeOf(err) != 404 {
				return fmt.Errorf("got %v, want 404", err)
			}
			return nil
		}
	}
	succeeds := func(ms ...wire.Method) check { return func(s *Script, _ *Machine) error { return s.CallAll(ms...) } }
	returned := func(exchange string) check {
		return func(s *Script, _ *Machine) error {
			s.mustPublish(&wire.BasicPublish{Exchange: exchange, RoutingKey: "reply", Mandatory: true}, wire.Properties{}, "")
			_, err := s.reply() // basic.return
			return err
		}
	}
	checks := map[string]check{
		"passive declare":      notFound(&wire.QueueDeclare{Queue: "reply", Passive: true}),
		"consume":              notFound(&wire.BasicConsume{Queue: "reply"}),
		"repeated bind":        notFound(&wire.QueueBind{Queue: "reply", Exchange: "x", RoutingKey: "reply"}),
		"auto-delete exchange": notFound(&wire.ExchangeDeclare{Exchange: "auto", Passive: true}),
		"redeclare":            succeeds(&wire.QueueDeclare{Queue: "reply"}, &wire.QueueDelete{Queue: "reply"}),
		"queue limit":          succeeds(&wire.QueueDeclare{Queue: "other"}, &wire.QueueDelete{Queue: "other"}),
		"unused exchange":      succeeds(&wire.ExchangeDelete{Exchange: "x", IfUnused: true}),
		"default exchange":     returned(""),
		"binding":              returned("x"),
		"listing": func(_ *Script, m *Machine) error {
			if r := m.request("GET", "/api/bindings", ""); r.Code != http.StatusOK || strings.Contains(r.Body.String(), "reply") {
				return fmt.Errorf("got %d %s", r.Code, r.Body)
			}
			return nil
		},
	}
	directed(t, func(t *testing.T, c *Cluster) {
		leader, home := byMetaRole(c)
		mustRequest(t, home, "PUT", "/api/vhost-limits/%2F/max-queues", `{"value":1}`)
		for name, check := range checks {
			for _, d := range replyQueueDrops {
				for _, m := range []*Machine{leader, home} {
					owner, _ := replyClient(c, home)
					observer := c.Connect("observer", m)
					owner.Must(&wire.ExchangeDeclare{Exchange: "x", Type: "direct"},
						&wire.QueueDeclare{Queue: "reply", AutoDelete: d.autoDelete, Exclusive: !d.autoDelete},
						&wire.QueueBind{Exchange: "x"}, &wire.BasicConsume{ConsumerTag: "c"})
					if name == "auto-delete exchange" {
						owner.Must(&wire.ExchangeDeclare{Exchange: "auto", Type: "fanout", AutoDelete: true}, &wire.QueueBind{Exchange: "auto"})
					}
					d.drop(owner, "reply")
					if err := check(observer, m); err != nil {
						t.Fatalf("%s through %s after %s: %v", name, m.Name, d.name, err)
					}
					owner.Abort()
					observer.Abort()
				}
			}
		}
	})
}

func TestACommitAbortsIfItsMandatoryMessageLostItsExclusiveQueue(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		owner, publisher := c.Connect("owner", c.Machines[0]), c.Connect("publisher", c.Machines[1])
		owner.Must(&wire.QueueDeclare{Queue: "reply", Exclusive: true})
		publisher.Must(&wire.TxSelect{})
		publisher.mustPublish(&wire.BasicPublish{RoutingKey: "reply", Mandatory: true}, wire.Properties{}, "1")
		publisher.Must(&wire.BasicQos{}) // the message is routed once this returns
		closeConnection(owner)
		if _, err := publisher.Call(&wire.TxCommit{}); codeOf(err) != 406 {
			t.Errorf("the commit returned %v, want 406", err)
		}
	})
}
