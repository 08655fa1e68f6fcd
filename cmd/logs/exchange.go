package logs

import (
	"bytes"
	"errors"
	"log/slog"
	"time"
)

// Line is a log line for the log exchange.
type Line struct {
	At    time.Time
	Level string // debug, info, warning or error
	Text  []byte
	JSON  bool
}

// publishedLines is the maximum number of lines waiting to be published. Further lines are dropped and counted.
const publishedLines = 1024

// exchange buffers log lines until they are published.
type exchange struct {
	record
	json  bool
	lines chan Line
}

var errUnpublished = errors.New("log lines are written faster than they can be published to the log exchange")

// Write queues one formatted log line for publishing. It uses the log level that leveled.Handle stored before the call.
func (x *exchange) Write(line []byte) (int, error) {
	level := "debug"
	switch {
	case x.level >= slog.LevelError:
		level = "error"
	case x.level >= slog.LevelWarn:
		level = "warning"
	case x.level >= slog.LevelInfo:
		level = "info"
	}
	select {
	case x.lines <- Line{time.Now(), level, bytes.Clone(bytes.TrimSuffix(line, []byte("\n"))), x.json}:
		return len(line), nil
	default:
		return 0, errUnpublished
	}
}

// Published returns the channel of lines to publish, or nil if the log exchange is disabled.
func (l *Logs) Published() <-chan Line {
	if l.exchange == nil {
		return nil
	}
	return l.exchange.lines
}
