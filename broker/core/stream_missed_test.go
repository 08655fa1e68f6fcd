package core_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// trimmedStream was copied from the sequence number 11 on. Retention has removed its messages before 101. It is its own only reader.
type trimmedStream struct {
	core.StreamTracking
	core.StreamGroups
	leader.StreamReader
	position uint64
}

func (s *trimmedStream) Bounds(context.Context, queue.ID) (leader.StreamBounds, error) {
	return leader.StreamBounds{First: 101, LastChunk: 101, Next: 102}, nil
}

func (s *trimmedStream) Tracking(context.Context, queue.ID) (leader.StreamTracking, error) {
	offsets := []leader.StreamPosition{{Name: "a", Value: 29}, {Name: "b", Value: 29}, {Name: "billing", Value: 19}}
	return leader.StreamTracking{Offsets: offsets}, nil
}

func (s *trimmedStream) OpenReader(ctx context.Context, _ queue.ID, c leader.Consumer) (leader.StreamReader, error) {
	return s, s.Seek(ctx, c.Start)
}

func (s *trimmedStream) Seek(_ context.Context, start leader.Start) error {
	s.position = start.Seq
	return nil
}

func (s *trimmedStream) Read(_ context.Context, into *queue.StreamBuffer, _ int) error {
	into.Removed, s.position = 101-min(max(s.position, 11), 101), 102
	return nil
}

func (s *trimmedStream) Position() uint64            { return s.position }
func (s *trimmedStream) Await(context.Context) error { return nil }
func (s *trimmedStream) Close()                      {}

func TestStreamSubscriptionReportsARemovedStart(t *testing.T) {
	for name, tc := range map[string]struct {
		offsets []uint64 // of the subscription, and of its activation as a single active consumer
		want    uint64
		logged  string
	}{
		"after a stored offset":     {[]uint64{20}, 80, "name=billing"},
		"after two stored offsets":  {[]uint64{30}, 70, `name=""`},
		"before the stream's start": {[]uint64{5}, 90, "messages=90"},
		"offset 0":                  {[]uint64{0}, 0, ""},
		"the oldest message":        {[]uint64{100}, 0, ""},
		"activated at the same":     {[]uint64{20, 20}, 80, "messages=80"},
		"activated further on":      {[]uint64{20, 100}, 0, ""},
	} {
		var log strings.Builder
		s := new(trimmedStream)
		withQueue(t, func(cfg *core.Config) {
			cfg.Streams, cfg.Logger = core.Streams{Readers: s, Tracking: s, Groups: s}, slog.New(slog.NewTextHandler(&log, nil))
		}, func(f *fixture) {
			check := func(err error) {
				if err != nil {
					f.Fatal(name, err)
				}
			}
			_, err := f.session.DeclareQueue(f.ctx, core.QueueSpec{Name: "s", Durable: true, Arguments: map[string]any{"x-queue-type": "stream"}})
			check(err)
			at := func(offset uint64) leader.Start { return leader.Start{From: leader.FromSeq, Seq: offset + 1} }
			k, err := f.session.NewStreamSubscription(f.ctx, "s", core.StreamSubscriptionOptions{Start: at(tc.offsets[0])})
			check(err)
			defer k.Close()
			defer k.Finish()
			for _, offset := range tc.offsets[1:] {
				check(k.Seek(f.ctx, at(offset)))
			}
			check(k.Read(f.ctx, func([]queue.StreamChunk) (int, error) { return 0, nil }))
			var got uint64
			f.broker.Config().Stats.Refusals.Totals(refusal.Delivery, func(_ refusal.Reason, n uint64) { got += n })
			if next := f.broker.Consumers()[0].NextSeq; got != tc.want || next != 102 || !strings.Contains(log.String(), tc.logged) {
				f.Errorf("%s: missed %d messages, want %d; the listed position is %d; log:\n%s", name, got, tc.want, next, &log)
			}
		})
	}
}
