package removals

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

func TestRabbitMQCounters(t *testing.T) {
	for name, c := range map[string]struct {
		settings                           queue.Settings
		counter                            queue.Counter
		discarded, deadLettered, confirmed uint64
	}{
		"without a dead-letter exchange": {counter: queue.DiscardedExpired, discarded: 3},
		"with a dead-letter exchange":    {counter: queue.DeadLetteredExpired, deadLettered: 3},
		"confirmed by a target":          {counter: queue.DeadLetterConfirmed, confirmed: 3},
		"without a target":               {counter: queue.DeadLetterNoTarget},
		"moved by an operator":           {counter: queue.CountMoved},
		"at the end of a delay":          {settings: queue.Settings{Delays: "x"}, counter: queue.DeadLetteredExpired},
		"routed after a delay":           {settings: queue.Settings{Delays: "x"}, counter: queue.DeadLetterConfirmed},
	} {
		var s stats.Node
		New(&s, slog.New(slog.DiscardHandler)).Observe(&c.settings, c.counter, 3)
		got := [...]uint64{
			s.DeadLetters(stats.Classic, stats.Disabled, stats.Expired),
			s.DeadLetters(stats.Classic, stats.AtLeastOnce, stats.Expired),
			s.DeadLetters(stats.Classic, stats.AtLeastOnce, stats.Arrived),
		}
		if want := [...]uint64{c.discarded, c.deadLettered, c.confirmed}; got != want {
			t.Errorf("%s: counted %v, want %v", name, got, want)
		}
	}
}

// logged runs the callback and returns the Recorder's log lines.
func logged(t *testing.T, observe func(*Recorder)) []string {
	var log strings.Builder
	synctest.Test(t, func(t *testing.T) {
		r := New(new(stats.Node), slog.New(slog.NewTextHandler(&log, nil)))
		ctx, cancel := context.WithCancel(t.Context())
		stopped := make(chan error)
		go func() { stopped <- r.Run(ctx) }()
		observe(r)
		cancel()
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
	return strings.Split(strings.TrimSpace(log.String()), "\n")
}

func TestRateLimitedWarningsStillCountEveryMessage(t *testing.T) {
	lines := logged(t, func(r *Recorder) {
		s := &queue.Settings{VHost: "/", Name: "orders"}
		for range 10 {
			r.Observe(s, queue.DiscardedDeliveryLimit, 1)
			r.Observe(s, queue.DiscardedPurged, 1)
			time.Sleep(10 * time.Second)
		}
	})
	if len(lines) != 3 {
		t.Fatalf("logged %q, want 3 lines", lines)
	}
	for i, n := range []int{1, 6, 3} {
		if want := fmt.Sprint("queue=orders reason=delivery_limit messages=", n); !strings.HasSuffix(lines[i], want) {
			t.Errorf("logged %q, want %q", lines[i], want)
		}
	}
}

func TestManyQueuesShareAWarning(t *testing.T) {
	lines := logged(t, func(r *Recorder) {
		for i := range maxSubjects + 500 {
			r.Observe(&queue.Settings{Name: fmt.Sprint(i)}, queue.DeadLetterCycle, 1)
		}
	})
	if len(lines) != maxSubjects+1 || !strings.Contains(strings.Join(lines, "\n"), "queues=others reason=cycle messages=500") {
		t.Errorf("logged %d lines: %q", len(lines), lines)
	}
}

func TestUnroutableDelayedMessageHasSameReasonInLogAndMetric(t *testing.T) {
	lines := logged(t, func(r *Recorder) { r.Observe(&queue.Settings{Name: "q", Delays: "x"}, queue.DeadLetterNoTarget, 1) })
	if !strings.Contains(lines[0], "reason=unroutable_after_delay") {
		t.Errorf("logged %q", lines)
	}
}
