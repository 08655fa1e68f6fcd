package node_test

import (
	"context"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

func TestStreamTrackingWorksThroughEveryNode(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var cores []*core.Config
	var cfg node.Config
	cfg.World.Ready = func(n *node.Node) {
		mu.Lock()
		defer mu.Unlock()
		cores = append(cores, n.CoreConfig())
	}
	s := streamTest{T: t, name: "s"}
	ch := s.channel("amqp://guest:guest@" + live.Start(t, cfg, "n1", "n2", "n3")[0].AMQP)
	s.fill(ch, 3)
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	var id queue.ID
	s.check(cores[0].Definitions.Current(ctx))
	cores[0].Definitions.View(func(t *topology.Topology) { id = t.Queue("/", "s").ID })

	var members []leader.GroupMembership
	activated := make(chan int, len(cores))
	for i, c := range cores {
		s.check(c.Definitions.Current(ctx))
		m, err := c.Streams.Groups.Join(ctx, id, leader.GroupMember{Group: "g\xff", Changed: func(bool) { activated <- i }})
		s.check(err)
		members = append(members, m)
	}
	for i, c := range cores {
		select {
		case got := <-activated:
			if got != i {
				t.Fatalf("member %d is active, want %d", got, i)
			}
		case <-ctx.Done():
			t.Fatalf("member %d was not activated", i)
		}
		listed, err := c.Streams.Groups.Members(ctx, id)
		if err != nil || len(listed) != len(cores)-i || !listed[0].Active || listed[0].Node != c.Node {
			t.Errorf("members: %+v, %v", listed, err)
		}
		offset, ok, err := c.Streams.Tracking.Offset(ctx, id, "g\xff")
		if err != nil || ok != (i > 0) || offset != uint64(i) {
			t.Errorf("member %d reads offset %d, %v, %v", i, offset, ok, err)
		}
		bounds, err := c.Streams.Tracking.Bounds(ctx, id)
		if err != nil || bounds.First != 1 || bounds.Next != 4 {
			t.Errorf("bounds: %+v, %v", bounds, err)
		}
		c.Streams.Tracking.StoreOffset(id, "g\xff", uint64(i+1), nil)
		members[i].Leave()
	}
	last := cores[len(cores)-1].Streams.Tracking
	if offset, _, err := last.Offset(ctx, id, "g\xff"); err != nil || offset != uint64(len(cores)) {
		t.Errorf("the last member's offset is %d, %v", offset, err)
	}
}

// streamTest has the helpers for a test with one stream.
type streamTest struct {
	*testing.T
	name string
}

func (s streamTest) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s streamTest) channel(url string) *amqp.Channel {
	s.Helper()
	conn, err := amqp.Dial(url)
	s.check(err)
	s.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	s.check(err)
	return ch
}

// fill declares the stream and publishes n messages, whose filter values alternate between "even" and "odd".
func (s streamTest) fill(ch *amqp.Channel, n int) {
	s.Helper()
	_, err := ch.QueueDeclare(s.name, true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	s.check(err)
	s.check(ch.Confirm(false))
	var confirms []*amqp.DeferredConfirmation
	for i := range n {
		headers := amqp.Table{"x-stream-filter-value": [...]string{"even", "odd"}[i%2]}
		confirm, err := ch.PublishWithDeferredConfirm("", s.name, false, false, amqp.Publishing{Headers: headers})
		s.check(err)
		confirms = append(confirms, confirm)
	}
	for _, confirm := range confirms {
		if !confirm.Wait() {
			s.Fatal("message was not confirmed")
		}
	}
}
