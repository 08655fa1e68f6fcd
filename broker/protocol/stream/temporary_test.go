package stream

import (
	"context"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/stream/frame"
)

func TestStartsThatDependOnTheEndWaitForARestore(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("")
		c.store("a", "b")
		r.streams.update(func() { r.streams.loading = true })
		for _, start := range []frame.OffsetSpec{{Type: frame.OffsetNext}, {Type: frame.OffsetLast}, {Type: frame.OffsetTimestamp}, offset(3)} {
			c.expectCode(subscription0(start, 0), frame.Unavailable)
			c.expectCode(&frame.ResolveOffsetSpec{Stream: "s", Start: start}, frame.Unavailable)
		}
		r.expectLog("being restored")
		for _, start := range []frame.OffsetSpec{first, offset(1)} {
			c.subscribe(start, 0)
			c.expectCode(new(frame.Unsubscribe), frame.OK)
		}
		query := &frame.QueryOffset{Reference: "c", Stream: "s"}
		c.expectCode(query, frame.Unavailable)
		c.send(query)
		time.Sleep(time.Second)
		r.streams.StoreOffset(r.Queue("/", "s").ID, "c", 99, nil)
		r.streams.update(func() { r.streams.loading = false })
		c.expect(&frame.QueryOffsetResponse{Code: frame.OK, Offset: 99})
	})
}

func TestTheJavaClientGetsNoErrorThatItWouldReadAsAValue(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.connect("s")
		c := r.dial()
		c.expectCode(&frame.PeerProperties{Properties: map[string]string{"product": "RabbitMQ Stream", "platform": "Java"}}, frame.OK)
		c.expectCode(new(frame.SaslHandshake), frame.OK)
		c.expectCode(plain("guest", "guest"), frame.OK)
		c.send(c.next())
		c.expectCode(&frame.Open{VHost: "/"}, frame.OK)
		query := &frame.QueryOffset{Reference: "c", Stream: "s"}
		r.streams.update(func() { r.streams.loading = true })
		c.send(query)
		time.Sleep(time.Minute)
		c.expectNothing()
		r.streams.update(func() { r.streams.loading = false })
		c.expectCode(query, frame.NoOffset)
	})
}

func TestDrainingAPublisherWaitsForItsUnreadInput(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		lost := r.publisher("ref")
		drain := func(generation uint64) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return r.broker.AwaitStreamInput(ctx, r.Queue("/", "s").ID, "ref", generation)
		}
		r.streams.update(func() { r.streams.alarm = true })
		equal(t, drain(1), nil)
		lost.publish(entry(1, "1"))
		lost.Close()
		if drain(1) == nil {
			t.Fatal("the publisher counts as drained, although its entry is still unread")
		}
		r.connect().expectCode(&frame.DeclarePublisher{Reference: "ref", Stream: "s"}, frame.OK)
		equal(t, drain(2), nil) // the declaration has fenced the unread entry
	})
}

func TestASuperStreamIsCreatedAndDeletedWithOneCommand(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		commands := 0
		r.OnApply = func(context.Context, topology.Command) error { commands++; return nil }
		c := r.connect()
		c.expectCode(superStream("a", "b"), frame.OK)
		c.send(&frame.Partitions{SuperStream: "x"})
		c.expect(&frame.PartitionsResponse{Code: frame.OK, Streams: []string{"a", "b"}})
		c.expectCode(&frame.DeleteSuperStream{SuperStream: "x"}, frame.OK)
		queues, x := r.objects()
		equal(t, []any{commands, queues, x == nil}, []any{2, 0, true})
	})
}

func TestTheCommittedOffsetNamesTheMessageBeforeAGap(t *testing.T) {
	equal(t, statistics(leader.StreamBounds{First: 1, LastChunk: 50, Next: 1<<44 + 51, Unused: 1 << 44})["committed_offset"], 49)
}

func TestTemporaryConditionsGetCode6(t *testing.T) {
	for _, err := range []error{core.ErrShutdown, leader.ErrStreamLoading, &core.Error{Kind: core.PreconditionFailed, Cause: budget.ErrFull}} {
		equal(t, codeOf(err), frame.Unavailable)
	}
}
