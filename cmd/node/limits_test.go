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

func TestListenersLeaveFileDescriptorsForTheLog(t *testing.T) {
	for _, files := range []uint64{256, 1024, 4096, 8192, 20_000, 1 << 20} {
		cfg := Config{MaxConnections: 1 << 30, Logger: slog.New(slog.DiscardHandler)}
		cfg.Auth.MaxHandshakes = 1000
		cfg = cfg.withinFiles(files)
		open := cfg.MaxConnections + cfg.Auth.MaxHandshakes + cfg.httpConns.management + cfg.httpConns.metrics
		if left := int(files) - open; left < min(int(files)/3, 2500) || cfg.httpConns.metrics == 0 {
			t.Errorf("%d files: %d are left beside the HTTP limits %+v", files, left, cfg.httpConns)
		}
	}
	for _, files := range []uint64{0, 8192} {
		if got := (Config{}).withinFiles(files).httpConns; got != (httpLimits{managementConns, metricsConns}) {
			t.Errorf("%d files: the HTTP limits are lowered to %+v", files, got)
		}
	}
}
