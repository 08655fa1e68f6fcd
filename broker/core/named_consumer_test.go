package core_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// oneOffset stores the offset of one consumer. Stores fail while err is set.
type oneOffset struct {
	core.StreamTracking
	core.StreamReaders
	core.StreamGroups
	offset uint64
	found  bool
	err    error
	stale  bool      // the next call of Bounds misses the last message
	loaded time.Time // when a restore of the stream ends
}

func (o *oneOffset) StoreOffset(_ queue.ID, _ string, offset uint64, done func(error)) {
	if o.err == nil {
		o.offset, o.found = offset, true
	}
	if done != nil {
		done(o.err)
	}
}

func (o *oneOffset) Offset(context.Context, queue.ID, string) (uint64, bool, error) {
	if time.Now().Before(o.loaded) {
		return 0, false, leader.ErrStreamLoading
	}
	return o.offset, o.found, nil
}

// Bounds describes a stream with the offsets 0 to 2.
func (o *oneOffset) Bounds(context.Context, queue.ID) (leader.StreamBounds, error) {
	if o.stale {
		o.stale = false
		return leader.StreamBounds{First: 1, LastChunk: 1, Next: 3}, nil
	}
	return leader.StreamBounds{First: 1, LastChunk: 1, Next: 4, Loading: time.Now().Before(o.loaded)}, nil
}

func withNamedConsumer(t *testing.T, run func(f *fixture, o *oneOffset, consume func() (*core.Consumer, error))) {
	o := new(oneOffset)
	withQueue(t, func(cfg *core.Config) { cfg.Streams = core.Streams{Readers: o, Tracking: o, Groups: o} }, func(f *fixture) {
		if _, err := f.session.DeclareQueue(f.ctx, core.QueueSpec{Name: "s", Durable: true, Arguments: map[string]any{"x-queue-type": "stream"}}); err != nil {
			t.Fatal(err)
		}
		arguments := map[string]any{core.StreamConsumerName: "app", "x-stream-offset": int64(0)}
		run(f, o, func() (*core.Consumer, error) {
			return f.session.Consume(f.ctx, "s", core.ConsumeOptions{Prefetch: 10, Arguments: arguments}, f)
		})
	})
}

func TestNamedConsumerIsRefused(t *testing.T) {
	withNamedConsumer(t, func(f *fixture, o *oneOffset, consume func() (*core.Consumer, error)) {
		expect := func(text string) {
			t.Helper()
			_, err := consume()
			if err == nil || core.Classify(err).Kind != core.PreconditionFailed || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want a failed precondition with %q", err, text)
			}
		}
		o.err = leader.ErrStreamLimit
		expect("limit reached")
		f.backend.SetLevel(level.Third)
		expect("level 4")
		f.client.Info.ClientProperties = map[string]any{"product": "Warren", "connection_name": "Shovel s"}
		expect("keep their own offset")
	})
}

func TestANameNeverStoresAStartBeyondTheEnd(t *testing.T) {
	withNamedConsumer(t, func(f *fixture, o *oneOffset, _ func() (*core.Consumer, error)) {
		consume := func(offset int64) error {
			arguments := map[string]any{core.StreamConsumerName: "app", "x-stream-offset": offset}
			_, err := f.session.Consume(f.ctx, "s", core.ConsumeOptions{Prefetch: 10, Arguments: arguments}, f)
			return err
		}
		for _, offset := range []int64{4, 1798621942, math.MaxInt64} {
			err := consume(offset)
			if err == nil || core.Classify(err).Kind != core.PreconditionFailed || !strings.Contains(err.Error(), "next offset, 3") || o.found {
				t.Fatalf("offset %d: got %v and stored %+v, want a refusal", offset, err, o)
			}
		}
		o.stale = true
		for _, offset := range []int64{3, 1798621942} { // the second subscription ignores its argument
			if err := consume(offset); err != nil || o.offset != 2 {
				t.Errorf("offset %d: got %v and stored %d, want 2", offset, err, o.offset)
			}
		}
	})
}

// slowSeek is a stream whose search by time must wait for the object store. The result is sequence number 3.
type slowSeek struct{ core.Queues }

type positioned struct {
	core.Subscription
	next uint64
}

func (p positioned) NextSeq() uint64 { return p.next }

func (q slowSeek) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, d core.Deliveries) (core.Subscription, error) {
	sub, err := q.Queues.Subscribe(ctx, id, c, d)
	if c.SeekLater {
		return positioned{sub, 1}, err
	}
	time.Sleep(time.Second)
	return positioned{sub, 3}, err
}

func TestOnlyANewNameWaitsForASearchByTime(t *testing.T) {
	o := new(oneOffset)
	withQueue(t, func(cfg *core.Config) {
		cfg.Queues, cfg.Streams = slowSeek{cfg.Queues}, core.Streams{Readers: o, Tracking: o, Groups: o}
	}, func(f *fixture) {
		if _, err := f.session.DeclareQueue(f.ctx, core.QueueSpec{Name: "s", Durable: true, Arguments: map[string]any{"x-queue-type": "stream"}}); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		arguments := map[string]any{"x-stream-offset": began}
		if _, err := f.session.Consume(f.ctx, "s", core.ConsumeOptions{Prefetch: 10, Arguments: arguments}, f); err != nil || time.Since(began) >= time.Second {
			t.Errorf("a consumer without a name took %v: %v", time.Since(began), err)
		}
		arguments = map[string]any{"x-stream-offset": began, core.StreamConsumerName: "app"}
		if _, err := f.session.Consume(f.ctx, "s", core.ConsumeOptions{Prefetch: 10, Arguments: arguments}, f); err != nil || leader.ResumeSeq(o.offset) != 3 {
			t.Errorf("the name resumes at sequence number %d, want 3: %v", leader.ResumeSeq(o.offset), err)
		}
	})
}

func TestFailedStoreIsReportedAndRepeated(t *testing.T) {
	withNamedConsumer(t, func(f *fixture, o *oneOffset, consume func() (*core.Consumer, error)) {
		k, err := consume()
		if err != nil {
			t.Fatal(err)
		}
		k.Start()
		f.backend.Put("/", "s", "m")
		o.err = leader.ErrUnavailable
		k.SettleNow(leader.Ack, f.expect("m")[0].Tag)
		if err := k.Settled(f.ctx); !errors.Is(err, leader.ErrUnavailable) {
			t.Errorf("got %v, want the error of the store", err)
		}
		o.err = nil
		if err := k.Settled(f.ctx); err != nil || o.offset != 0 {
			t.Errorf("got offset %d and %v, want offset 0", o.offset, err)
		}
	})
}

// Clients that read offsets as unsigned numbers would take -1 for an offset past the end, and then discard every message.
func TestStreamClientsSeeNoOffsetBeforeANamedConsumerHasProcessedAMessage(t *testing.T) {
	withNamedConsumer(t, func(f *fixture, o *oneOffset, consume func() (*core.Consumer, error)) {
		if _, err := consume(); err != nil || !o.found || leader.ResumeSeq(o.offset) != 1 {
			t.Fatalf("stored %+v, %v; want the start of the stream", o, err)
		}
		queries := core.StreamQueries{Session: f.session}
		if offset, ok, err := queries.Offset(f.ctx, "s", "app"); offset != 0 || ok || err != nil {
			t.Errorf("Offset = %d, %v, %v; want no offset", offset, ok, err)
		}
		if err := queries.StoreOffset(f.ctx, "s", "app", math.MaxUint64); err != nil {
			t.Fatal(err)
		}
		if offset, ok, err := queries.Offset(f.ctx, "s", "app"); offset != math.MaxUint64 || !ok || err != nil {
			t.Errorf("Offset = %d, %v, %v; want the -1 that the stream client has stored", offset, ok, err)
		}
	})
}

func TestConsumersWaitForARestoreUnlessTheirStartIsFixed(t *testing.T) {
	withNamedConsumer(t, func(f *fixture, o *oneOffset, consumeNamed func() (*core.Consumer, error)) {
		o.loaded = time.Now().Add(time.Hour)
		for start, refused := range map[any]bool{"next": true, "last": true, "1h": true, "first": false, int64(9): false} {
			_, err := f.session.Consume(f.ctx, "s", core.ConsumeOptions{Prefetch: 1, Arguments: map[string]any{"x-stream-offset": start}}, f)
			if (err != nil) != refused || (refused && !strings.Contains(core.Classify(err).Text, "being restored")) {
				t.Errorf("start %v: %v", start, err)
			}
		}
		if _, err := consumeNamed(); !errors.Is(err, leader.ErrStreamLoading) || o.found {
			t.Errorf("a named consumer got %v, and has stored its start: %v", err, o.found)
		}
		o.loaded, o.offset, o.found = time.Now().Add(time.Second), 1, true
		if _, err := consumeNamed(); err != nil || o.offset != 1 {
			t.Errorf("after a short restore: %v, with the offset %d", err, o.offset)
		}
	})
}

func TestAStreamConsumerMayHaveItsOwnTimeout(t *testing.T) {
	withNamedConsumer(t, func(f *fixture, _ *oneOffset, _ func() (*core.Consumer, error)) {
		k, err := f.session.Consume(f.ctx, "s", core.ConsumeOptions{Prefetch: 1, Arguments: map[string]any{"x-consumer-timeout": int32(7000)}}, f)
		if err != nil || k.CurrentTimeout() != 7*time.Second {
			t.Errorf("got %v, want a timeout of 7 s", err)
		}
	})
}
