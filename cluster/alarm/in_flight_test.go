package alarm

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestMessagesInFlightRaiseTheAlarmThreshold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var inFlight, target uint64
		g := &gauge{total: 1000}
		a, err := New(Config{
			Self: "self", Resources: g, Locate: locate, Logger: slog.New(slog.DiscardHandler),
			InFlight: func() uint64 { return inFlight }, MemoryTarget: func(bytes uint64) { target = bytes },
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			name                        string
			watermark                   string
			inFlight, threshold, target uint64
		}{
			{"idle", "0.6", 0, 600, 600},
			{"in flight", "0.6", 200, 800, 733},
			{"just released", "0.6", 0, 800, 600},
			{"released earlier", "0.6", 0, 600, 600},
			{"high watermark", "0.8", 500, 950, 904},
			{"low watermark", "0.1", 500, 150, 136},
		} {
			time.Sleep(releaseDelay)
			watermark, err := ParseWatermark(step.watermark)
			if err != nil {
				t.Fatal(err)
			}
			a.SetWatermark(watermark)
			inFlight = step.inFlight
			for used, want := range map[uint64]Kind{step.threshold: None, step.threshold + 1: Memory} {
				g.set(used, 1<<40)
				a.poll()
				if got := a.PeerAlarms("self"); got != want || target != step.target {
					t.Errorf("%s, using %d: alarms %q and target %d, want %q and %d", step.name, used, got, target, want, step.target)
				}
			}
		}
	})
}
