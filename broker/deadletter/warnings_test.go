package deadletter

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func TestRouterLogsADroppedDeadLetterOnlyIfItIsNotReportedElsewhere(t *testing.T) {
	for name, c := range map[string]struct {
		exchange string
		targets  []queue.ID
		level    uint64
		want     int
	}{
		"missing exchange":            {"missing", nil, level.Fourth, 0},
		"missing exchange, no ledger": {"missing", nil, level.Third, 1},
		"cycle":                       {"dlx", []queue.ID{1}, level.Fourth, 0},
		"cycle, no ledger":            {"dlx", []queue.ID{1}, level.Third, 1},
		"cycle beside another target": {"dlx", []queue.ID{1, 2}, level.Fourth, 1},
	} {
		var log strings.Builder
		s := letters
		s.DeadLetterExchange = c.exchange
		routed(t, &fakeRoutes{queues: c.targets}, &fakePublisher{}, s, expired, 0, func(cfg *Config) {
			cfg.Logger, cfg.Level = slog.New(slog.NewTextHandler(&log, nil)), func() uint64 { return c.level }
		})
		if strings.Count(log.String(), "WARN") != c.want {
			t.Errorf("%s: logged %q, want %d warnings", name, &log, c.want)
		}
	}
}
