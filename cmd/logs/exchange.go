package logs

import (
	"bytes"
	"errors"
	"log/slog"
	"time"
)

// Line is one that is to be published.
type Line struct {
	At    time.Time
	Level string // debug, info, warning or error
	Text  []byte
	JSON  bool
}

// publishedLines may wait for who publishes them; while there are more, new ones are lost, and counted.
const publishedLines = 1024

// exchange keeps lines until they are published.
type exchange struct {
	record
	json  bool
	lines chan Line
}

var errUnpublished = errors.New("log lines are written faster than they can be published to the log exchange")

// Write takes a line of the record that leveled handles.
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

// Published are the lines to publish; nil: there are none.
func (l *Logs) Published() <-chan Line {
	if l.exchange == nil {
		return nil
	}
	return l.exchange.lines
}
