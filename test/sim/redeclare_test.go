//go:build system

package sim

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// callPatiently is like Call, but with a longer timeout, because a declare can block until an unresponsive node is marked dead.
func callPatiently(s *Script, m wire.Method) error {
	if err := s.Send(m); err != nil {
		return err
	}
	select {
	case <-s.replies:
		return nil
	case <-s.ended:
		return s.err
	case <-time.After(time.Minute):
		return errors.New("no reply within a minute")
	}
}

// mustRoute checks that a message published to the exchange reaches the consumer.
func mustRoute(t *testing.T, s *Script, exchange string) {
	t.Helper()
	s.Must(&wire.ExchangeDeclare{Exchange: exchange, Passive: true})
	if err := s.Publish(exchange, "", "1"); err != nil {
		t.Fatal(err)
	}
	if got := s.Deliveries(1, 5*time.Second); got != "1" {
		t.Errorf("the consumer has %q, want the message published to %s", got, exchange)
	}
}

// A client's node fails. The client reconnects immediately and redeclares its objects. Cleaning up after the failed node must not remove
// the redeclared objects, regardless of timing.
func TestObjectsRedeclaredAfterNodeFailureAreKept(t *testing.T) {
	failures := map[string]func(*Machine){
		"killed":    (*Machine).Kill,
		"power cut": (*Machine).Crash,
		"stopped":   func(m *Machine) { go m.Stop(); time.Sleep(time.Millisecond) },
	}
	queues := map[string]wire.QueueDeclare{
		"auto-delete":         {AutoDelete: true},
		"exclusive":           {Exclusive: true},
		"transient":           {},
		"durable-auto-delete": {Durable: true, AutoDelete: true},
	}
	// Pause between declaring the objects and using them, so that the cleanup after the failed node can run in between.
	listen := func(s *Script, name string, pause time.Duration) error {
		q := queues[name]
		q.Queue = name
		for _, m := range []wire.Method{
			&wire.ExchangeDeclare{Exchange: name, Type: "fanout", AutoDelete: true}, &q, nil,
			&wire.QueueBind{Queue: name, Exchange: name}, &wire.BasicConsume{Queue: name, ConsumerTag: "c", NoAck: true},
		} {
			if m == nil {
				time.Sleep(pause)
			} else if err := callPatiently(s, m); err != nil {
				return fmt.Errorf("%s: %s: %w", name, m.Name(), err)
			}
		}
		return nil
	}
	for failure, fail := range failures {
		t.Run(failure, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				// Declare this queue through a node that will survive, making that node its leader. The leader then still knows after the
				// failure that the queue has had a consumer, which is the precondition for auto-deletion.
				c.Connect("setup", c.Machines[1]).Must(&wire.QueueDeclare{Queue: "durable-auto-delete", Durable: true, AutoDelete: true})
				clients := make(map[string]*Script)
				for name := range queues {
					if err := listen(c.Connect("old-"+name, c.Machines[2]), name, 0); err != nil {
						t.Fatal(err)
					}
					clients[name] = c.Connect("new-"+name, c.Machines[0])
				}
				fail(c.Machines[2])
				done := make(chan error, len(clients))
				for name, s := range clients {
					go func() { done <- listen(s, name, 25*time.Second) }()
				}
				for range clients {
					if err := <-done; err != nil {
						t.Error(err)
					}
				}
				if !t.Failed() {
					for name, s := range clients {
						mustRoute(t, s, name)
					}
				}
			})
		})
	}
}

// After a restart of the whole cluster, transient exchanges are removed, but only once every node has restarted or been declared dead. An
// exchange that a client redeclares before then must be kept.
func TestTransientExchangeIsKeptIfRedeclaredAfterAClusterRestart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		exchange := &wire.ExchangeDeclare{Exchange: "x", Type: "fanout"}
		c.Connect("old", c.Machines[0]).Must(exchange)
		for _, m := range c.Machines {
			m.Kill()
		}
		c.Machines[0].Start()
		c.Machines[1].Start()
		if !c.Await(time.Minute, "n1 serves", func() bool { return c.Machines[0].Node() != nil }) {
			return
		}
		s := c.Connect("new", c.Machines[0])
		if err := callPatiently(s, exchange); err != nil {
			t.Fatal(err)
		}
		s.Must(&wire.QueueDeclare{Queue: "q", Exclusive: true}, &wire.QueueBind{Queue: "q", Exchange: "x"},
			&wire.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: true})
		time.Sleep(20 * time.Second)
		mustRoute(t, s, "x")
	})
}

func TestEveryKindOfQueueDeclarationResetsTheExpiryTimer(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		arguments := wire.Table{"x-queue-type": "quorum", "x-expires": int32(2000)}
		s := c.Connect("client", c.Machines[1])
		declares := map[string]func(name string){
			"plain":   func(name string) { s.Must(&wire.QueueDeclare{Queue: name, Durable: true, Arguments: arguments}) },
			"passive": func(name string) { s.Must(&wire.QueueDeclare{Queue: name, Passive: true}) },
			"no-wait": func(name string) {
				if err := s.Send(&wire.QueueDeclare{Queue: name, Durable: true, Arguments: arguments, NoWait: true}); err != nil {
					t.Fatal(err)
				}
			},
			"http": func(name string) {
				body := strings.NewReader(`{"durable":true,"arguments":{"x-queue-type":"quorum","x-expires":2000}}`)
				request, response := httptest.NewRequest(http.MethodPut, "/api/queues/%2F/"+name, body), httptest.NewRecorder()
				request.Header.Set("Content-Type", "application/json")
				c.Machines[2].Node().API().ServeHTTP(response, request)
				if response.Code >= 300 {
					t.Fatalf("PUT %s: %d %s", name, response.Code, response.Body)
				}
			},
		}
		ids := func() map[string]uint64 {
			ids := make(map[string]uint64)
			for _, q := range c.Machines[0].Node().Status().Queues {
				ids[q.Name] = q.ID
			}
			return ids
		}
		setup := c.Connect("setup", c.Machines[0])
		for name := range declares {
			setup.Must(&wire.QueueDeclare{Queue: name, Durable: true, Arguments: arguments})
		}
		before := ids()
		for range 4 {
			time.Sleep(time.Second)
			for name, declare := range declares {
				declare(name)
			}
		}
		for name, id := range before {
			if ids()[name] != id {
				t.Errorf("%s: the queue expired although it was declared every second", name)
			}
		}
		time.Sleep(3 * time.Second)
		if left := ids(); len(left) > 0 {
			t.Errorf("unused queues did not expire: %v", left)
		}
	})
}

// Each queue is redeclared at a slightly different time around its expiry. The client may get the old queue or a new one.
// Either way, the next confirmed message must not be lost.
func TestRedeclaringAQueueJustAsItExpiresLosesNoConfirmedMessages(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		owner, s := c.Connect("owner", c.Machines[0]), c.Publisher("client", c.Machines[1])
		for offset := -3 * time.Millisecond; offset <= 3*time.Millisecond; offset += 500 * time.Microsecond {
			declare := &wire.QueueDeclare{Queue: fmt.Sprint("q", offset), Durable: true, Arguments: wire.Table{"x-expires": int32(300)}}
			owner.Must(declare)
			time.Sleep(300*time.Millisecond + offset)
			s.Must(declare)
			s.PublishTo(declare.Queue, "1")
			s.AwaitConfirms(5 * time.Second)
			time.Sleep(100 * time.Millisecond)
			ok, err := s.Call(&wire.QueueDeclare{Queue: declare.Queue, Passive: true})
			if err != nil || ok.(*wire.QueueDeclareOk).MessageCount != 1 {
				t.Fatalf("declared %v after the expiry: %+v, %v, want the confirmed message", offset, ok, err)
			}
		}
	})
}
