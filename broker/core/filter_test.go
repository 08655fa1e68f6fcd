package core_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/queue"
)

func TestSelectorUsesClusterTimeWhenDecidingWhichMessagesToDiscard(t *testing.T) {
	withQueue(t, func(cfg *core.Config) {
		cfg.Clock = func() time.Time { return time.Now().Add(-time.Hour) }
	}, func(f *fixture) {
		f.put("m")
		selector := fmt.Sprint("UTC() < ", time.Now().UnixMilli())
		f.consume(core.ConsumeOptions{DiscardUnselected: true, Filters: filter.Set{SQL: selector}}).Start()
		f.expect("m")
	})
}

// A rejection dead-letters the message again. It may be the last copy, so it must not be discarded like one from the topic.
func TestAReplayedMessageThatFailsTheSelectorIsRejected(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		for _, movedTo := range []string{"q", "another queue"} {
			m := &queue.Message{Properties: []byte{0, 0}}
			xdeath.MarkMovedTo(m, movedTo)
			if err := f.backend.Publish(f.ctx, []queue.ID{f.backend.Queue("/", "q").ID}, m, confirm.Receipt{}); err != nil {
				f.Fatal(err)
			}
		}
		f.consume(core.ConsumeOptions{DiscardUnselected: true, Filters: filter.Set{SQL: "region = 'eu'"}}).Start()
		f.expect()
		ready, _, err := f.backend.Counts(f.ctx, f.backend.Queue("/", "q").ID)
		if skipped, held := f.backend.Skipped("/", "q"), f.backend.Held("/", "q"); err != nil || skipped != 1 || held != 0 || ready != 0 {
			f.Errorf("%d messages were skipped, %d are held, and %d are ready: %v", skipped, held, ready, err)
		}
	})
}
