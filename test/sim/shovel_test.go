//go:build system

package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// shovelScript controls the shovel "s", which moves messages from the queue "src" to the queue "dst".
type shovelScript struct {
	*Cluster
	t *testing.T
}

type shovelStatus struct {
	State, Reason, Node string
	Forwarded           int
	DestURI             string `json:"dest_uri"`
	SrcAddress          string `json:"src_address"`
	DestAddress         string `json:"dest_address"`
}

func (c shovelScript) up() *Machine {
	return c.Machines[slices.IndexFunc(c.Machines, func(m *Machine) bool { return m.Node() != nil })]
}

func (c shovelScript) get(m *Machine, path string, v any) {
	(&Script{tb: c.t}).api(m, "GET", path, "", v)
}

// define creates or updates the shovel. The given keys override the defaults.
func (c shovelScript) define(keys string) {
	c.change(c.up(), "PUT", "/api/parameters/shovel/%2F/s",
		`{"value":{"src-uri":"amqp://","src-queue":"src","dest-uri":"amqp://","dest-queue":"dst","reconnect-delay":1,`+keys+`}}`)
}

// await waits until m reports a shovel status that satisfies match. A deleted shovel has the zero status.
func (c shovelScript) await(m *Machine, what string, match func(shovelStatus) bool) (s shovelStatus) {
	c.t.Helper()
	if !c.Await(2*time.Minute, what, func() bool {
		var list []shovelStatus
		c.get(m, "/api/shovels", &list)
		s = append(list, shovelStatus{})[0]
		return match(s)
	}) {
		c.t.Fatalf("the shovel is %+v", s)
	}
	return s
}

func (c shovelScript) awaitState(state, reason string) shovelStatus {
	c.t.Helper()
	return c.await(c.up(), state+" "+reason, func(s shovelStatus) bool { return s.State == state && strings.Contains(s.Reason, reason) })
}

// fill publishes the numbers in [first, last] to "src". That queue is a quorum queue with the given delivery limit.
func (c shovelScript) fill(first, last, deliveryLimit int) {
	p := c.Connect("publisher", c.up())
	defer p.Abort()
	p.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "src", Durable: true, Arguments: wire.Table{
		"x-queue-type": "quorum", "x-delivery-limit": int32(deliveryLimit)}})
	p.PublishTo("src", numbers(first, last)...)
	p.AwaitConfirms(10 * time.Second)
}

// drain removes all messages of a queue.
func (c shovelScript) drain(queue string) []string {
	k := c.Connect("consumer", c.up())
	defer k.Abort()
	k.Must(&wire.BasicConsume{Queue: queue, ConsumerTag: "c", NoAck: true})
	return strings.Fields(strings.ReplaceAll(k.Deliveries(1000, 500*time.Millisecond), "*", ""))
}

func (c shovelScript) wantQueue(queue string, want []string) {
	c.t.Helper()
	if got := c.drain(queue); !slices.Equal(got, want) {
		c.t.Errorf("queue %s has %v, want %v", queue, got, want)
	}
}

func (c shovelScript) owner(s shovelStatus) int {
	return slices.IndexFunc(c.Machines, func(m *Machine) bool { return strings.HasSuffix(s.Node, m.Name) })
}

func TestShovelsSurviveTheLossOfTheirNode(t *testing.T) {
	for name, fault := range map[string]func(c *Cluster, i int) (repair func()){
		"killed":      func(c *Cluster, i int) func() { c.Machines[i].Kill(); return func() {} },
		"partitioned": func(c *Cluster, i int) func() { return c.Isolate(i) },
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, cluster *Cluster) {
				c := shovelScript{cluster, t}
				c.fill(1, 60, 20)
				c.define(`"max-message-rate":20,"src-delete-after":"queue-length"`)
				owner := c.owner(c.await(c.up(), "progress", func(s shovelStatus) bool { return s.Forwarded >= 10 }))
				repair := fault(cluster, owner)
				c.await(c.Machines[c.other(owner)], "the shovel finishes", func(s shovelStatus) bool { return s.State == "" })
				repair()
				c.Await(time.Minute, "a node serves clients", func() bool { return name == "killed" || c.settled() })
				moved := c.drain("dst")
				for _, n := range numbers(1, 60) {
					if !slices.Contains(moved, n) {
						t.Fatalf("message %s is not among %v", n, moved)
					}
				}
			})
		})
	}
}

func TestShovelsMoveExactMessageCountAcrossGracefulStops(t *testing.T) {
	directed(t, func(t *testing.T, cluster *Cluster) {
		c := shovelScript{cluster, t}
		c.fill(1, 100, 20)
		c.define(`"max-message-rate":10,"src-delete-after":90`)
		const path = "/api/shovels/vhost/%2F/s/"
		c.await(c.up(), "progress", func(s shovelStatus) bool { return s.Forwarded >= 5 })
		c.change(c.up(), "PUT", path+"pause", "")
		c.awaitState("paused", "")
		c.change(c.up(), "PUT", path+"resume", "")
		c.awaitState("running", "")
		c.change(c.up(), "DELETE", path+"restart", "")
		before := c.await(c.up(), "progress", func(s shovelStatus) bool { return s.State == "running" && s.Forwarded >= 40 })

		drained := c.Machines[c.owner(before)]
		maintenance := "/api/warren/nodes/" + drained.Name + "/maintenance"
		c.change(drained, "PUT", maintenance, "")
		c.await(c.up(), "a move", func(s shovelStatus) bool { return s.State == "running" && s.Node != before.Node })
		c.awaitState("", "")
		c.change(drained, "DELETE", maintenance, "")
		c.wantQueue("dst", numbers(1, 90))
		c.wantQueue("src", numbers(91, 100))
	})
}

// A single requeue would make the source queue drop a message. The test therefore also shows that the shovel never requeues.
func TestShovelsWaitForAFailingDestination(t *testing.T) {
	directed(t, func(t *testing.T, cluster *Cluster) {
		c := shovelScript{cluster, t}
		const password = "s3cr3t-pw"
		var statuses []json.RawMessage
		wantFailure := func(reason string) {
			t.Helper()
			c.awaitState("terminated", reason)
			var raw json.RawMessage
			c.get(c.up(), "/api/shovels", &raw)
			statuses = append(statuses, raw)
		}
		c.fill(1, 5, 0)
		c.define(fmt.Sprintf(`"dest-uri":"amqp://mover:%s@%s:1"`, password, c.Machines[1].host))
		wantFailure("destination: cannot connect")
		c.define(fmt.Sprintf(`"dest-uri":"amqp://mover:%s@%s%s","dest-predeclared":true`, password, c.Machines[1].host, amqpPort))
		wantFailure("ACCESS_REFUSED")

		c.change(c.up(), "PUT", "/api/users/mover", `{"password":"`+password+`","tags":""}`)
		c.change(c.up(), "PUT", "/api/permissions/%2F/mover", `{"configure":".*","write":".*","read":".*"}`)
		wantFailure("NOT_FOUND")
		c.change(c.up(), "PUT", "/api/queues/%2F/dst", `{"durable":true,"arguments":{"x-max-length":3,"x-overflow":"reject-publish"}}`)
		c.awaitState("flow", "nacked")
		k := c.Connect("consumer", c.up())
		k.Must(&wire.BasicConsume{Queue: "dst", ConsumerTag: "c", NoAck: true}, &wire.BasicQos{})
		if got := k.Deliveries(5, time.Minute); got != "1 2 3 4 5" {
			t.Errorf("the full queue delivered %q", got)
		}
		k.Abort()

		c.change(c.up(), "DELETE", "/api/queues/%2F/dst", "")
		c.fill(6, 9, 0)
		wantFailure("NOT_FOUND")
		c.change(c.up(), "PUT", "/api/queues/%2F/dst", `{"durable":true}`)
		c.await(c.up(), "all is forwarded", func(s shovelStatus) bool { return s.Forwarded == 9 })
		c.wantQueue("dst", numbers(6, 9))

		c.change(c.up(), "PUT", "/api/parameters/shovel/%2F/s",
			`{"value":{"src-uri":"amqp://","src-queue":"src","dest-uri":"amqp://","dest-exchange":"amq.fanout","on-unroutable":"keep"}}`)
		c.await(c.up(), "the new definition runs", func(s shovelStatus) bool { return s.State == "running" && s.DestURI == "amqp://" })
		c.fill(10, 12, 0)
		c.awaitState("flow", "cannot route")
		c.change(c.up(), "POST", "/api/bindings/%2F/e/amq.fanout/q/dst", "{}")
		c.await(c.up(), "all is forwarded", func(s shovelStatus) bool { return s.Forwarded == 12 })
		c.wantQueue("dst", numbers(10, 12))

		log := c.log.String()
		if !strings.Contains(log, "ACCESS_REFUSED") || strings.Contains(log+fmt.Sprintf("%s", statuses), password) {
			t.Errorf("the log lacks the reason, or the log or a status has the password: %s", statuses)
		}
	})
}
