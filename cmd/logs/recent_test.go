package logs

import (
	"io"
	"log/slog"
	"strings"
	"testing"
)

func TestTheNewestLinesAreRemembered(t *testing.T) {
	l, err := Open(Config{Console: io.Discard, OnConsole: Output{Level: slog.LevelWarn}})
	if err != nil {
		t.Fatal(err)
	}
	logger := l.Logger()
	logger.Info("nobody sees this")
	for _, msg := range []string{"one", "two", "three"} {
		logger.Warn(msg)
	}
	for _, tt := range []struct {
		after uint64
		most  int
		want  string
	}{
		{0, 10, "one two three"}, {0, 2, "two three"}, {2, 10, "three"}, {3, 10, ""}, {0, 0, ""}, {0, -1, ""},
		{99, 2, "two three"}, // a cursor from before a restart
	} {
		lines, ever := l.Recent(tt.after, tt.most)
		var got []string
		for _, line := range lines {
			_, msg, _ := strings.Cut(line, "msg=")
			got = append(got, msg)
		}
		if strings.Join(got, " ") != tt.want || ever != 3 {
			t.Errorf("%d after %d: %q, %d ever", tt.most, tt.after, got, ever)
		}
	}

	long := strings.Repeat("x", recentBytes/4)
	for range 9 {
		logger.Warn(long)
	}
	if lines, ever := l.Recent(0, 100); len(lines) != 3 || ever != 12 || l.recent.lines.Bytes() > recentBytes {
		t.Errorf("kept %d lines (%d bytes) out of %d", len(lines), l.recent.lines.Bytes(), ever)
	}
	logger.Warn(long + long + long + long)
	if lines, _ := l.Recent(0, 100); len(lines) != 1 {
		t.Errorf("%d lines kept after a line that exceeds the buffer size", len(lines))
	}
}
