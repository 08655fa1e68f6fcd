package node

import (
	"log/slog"
	"testing"
)

func TestConnectionLimitsFitTheOpenFileLimit(t *testing.T) {
	for _, tc := range []struct {
		files                   uint64
		connections, handshakes int
	}{
		{0, 50_000, 1000}, // the limit is unknown
		{1 << 63, 50_000, 1000},
		{300_000, 50_000, 1000},
		{20_000, 14_904, 1000},
		{1024, 384, 128},
	} {
		cfg := Config{MaxConnections: 50_000, Logger: slog.New(slog.DiscardHandler)}
		cfg.Auth.MaxHandshakes = 1000
		cfg = cfg.withinFiles(tc.files)
		if cfg.MaxConnections != tc.connections || cfg.Auth.MaxHandshakes != tc.handshakes {
			t.Errorf("%d files: %d connections and %d handshakes, want %d and %d",
				tc.files, cfg.MaxConnections, cfg.Auth.MaxHandshakes, tc.connections, tc.handshakes)
		}
	}
}
