package streamtrack

import (
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func (f *fixture) apply(batch []byte) {
	commands, err := queue.Decode(batch)
	f.check(err)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.entries++
	f.state.Apply(queue.Entry{Index: f.entries, AppendedAt: time.Now(), Commands: commands})
}

func (f *fixture) expectLoading(want bool) {
	f.t.Helper()
	ctx, errs := f.t.Context(), make(map[string]error)
	_, _, errs["offset"] = f.Tracking.Offset(ctx, stream, "c")
	_, _, errs["sequence"] = f.Tracking.Sequence(ctx, stream, "p")
	_, _, errs["declaration"] = f.Tracking.DeclarePublisher(ctx, stream, "new")
	_, errs["deletion"] = f.Tracking.DeleteOffset(ctx, stream, "unknown")
	for request, err := range errs {
		if errors.Is(err, leader.ErrStreamLoading) != want || (err == nil) == want {
			f.t.Errorf("%s: %v", request, err)
		}
	}
	if b, err := f.Tracking.Bounds(ctx, stream); err != nil || b.Loading != want {
		f.t.Errorf("bounds: %+v, %v", b, err)
	}
}

func TestPositionsAreUnknownUntilARestoreIsComplete(t *testing.T) {
	run(t, func(f *fixture) {
		f.check(f.create(f.t.Context(), stream))
		b, err := queue.NewRestoreBuilder(queue.Restore{Queue: stream, Backup: 1, Next: 1})
		f.check(err)
		f.apply(b.Seal(false))
		time.Sleep(time.Hour)
		f.expectLoading(true)
		if _, err := f.Tracking.Tracking(f.t.Context(), stream); !errors.Is(err, leader.ErrStreamLoading) {
			t.Errorf("listing: %v", err)
		}
		f.apply(b.SealTracking([]queue.NamedValue{{Name: "c", Value: 99}}, nil))
		f.apply(b.Seal(true))
		f.expectLoading(false)
		f.expectOffset("c", 99)
	})
}

func TestPositionsAreUnknownUntilACopyIsFinished(t *testing.T) {
	run(t, func(f *fixture) {
		f.check(f.create(f.t.Context(), stream))
		f.apply(queue.EncodeCommands(queue.MarkCopy{Queue: stream, Copy: 1}))
		f.expectLoading(true)
		b, err := queue.NewCopyBuilder(stream, 1, 0, 10)
		f.check(err)
		f.check(b.Add(&queue.Message{TTL: queue.NoTTL}, queue.RestoreSpan{Seq: 5, At: 1}))
		batch, err := b.SealCopy(queue.StreamCopy{})
		f.check(err)
		f.apply(batch)
		time.Sleep(time.Hour)
		f.expectLoading(true)
		f.apply(queue.EncodeCommands(queue.MarkCopy{Queue: stream}))
		f.expectLoading(false)
		if bounds, err := f.Tracking.Bounds(f.t.Context(), stream); bounds.Last() != 5 || bounds.Next != 10 {
			t.Errorf("bounds: %+v, %v", bounds, err)
		}
	})
}
