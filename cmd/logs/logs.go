// Package logs writes a node's log as structured text or JSON. The outputs are the console, a
// rotated file, a syslog server and the log exchange. Levels can change while the log is in use.
package logs

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"
)

// None is above all levels: nothing is written.
const None = slog.Level(100)

// levels are RabbitMQ's, which are more than there are here, and slog's own spelling.
var levels = map[string]slog.Level{
	"debug": slog.LevelDebug, "info": slog.LevelInfo, "notice": slog.LevelInfo, "warning": slog.LevelWarn, "warn": slog.LevelWarn,
	"error": slog.LevelError, "critical": slog.LevelError, "alert": slog.LevelError, "emergency": slog.LevelError, "none": None,
}

// ParseLevel reads the name of a level.
func ParseLevel(name string) (slog.Level, error) {
	l, ok := levels[strings.ToLower(name)]
	if !ok {
		return 0, fmt.Errorf("%q is not a log level; use debug, info, warning, error or none", name)
	}
	return l, nil
}

// Output is one place where the log goes.
type Output struct {
	Level slog.Level
	JSON  bool
}

// Config says where the log goes.
type Config struct {
	Console io.Writer // nil: not there
	OnConsole,
	InFile,
	InSyslog,
	InExchange Output
	File   File   // without a name: not there
	Syslog Syslog // without an address: likewise
	// Publish keeps lines for Published.
	Publish bool
	// Categories have levels of their own, which count before those of the outputs.
	Categories map[string]slog.Level
}

// Logs is an open log.
type Logs struct {
	level    slog.LevelVar // of all outputs together, once SetLevel has been called
	set      atomic.Bool
	outs     []slog.Handler
	queued   []*nonblocking // the console and the file
	file     *rotating      // nil without
	syslog   *syslog        // likewise
	exchange *exchange      // likewise
	recent   recent

	console bool // is one of them

	categories map[string]slog.Level // as Config says; constant
}

// sink is one place where the log goes, as all loggers share it.
type sink struct {
	logs  *Logs
	level slog.Level
	lost  atomic.Uint64 // lines since the last that was written
}

// output is a handler of a sink.
type output struct {
	slog.Handler
	*sink
	category string // "": none
}

func (o output) Enabled(_ context.Context, l slog.Level) bool { return l >= o.least() }

// Handle writes a line. As nobody hears of one that could not be written, on a full disk
// perhaps, the next that can is followed by how many were lost.
func (o output) Handle(ctx context.Context, r slog.Record) error {
	if o.category != "" {
		r.AddAttrs(slog.String(categoryKey, o.category))
	}
	if err := o.Handler.Handle(ctx, r); err != nil {
		o.lost.Add(1)
		return err
	}
	n := o.lost.Swap(0)
	if n == 0 {
		return nil
	}
	r = slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were dropped because they could not be written", 0)
	r.AddAttrs(slog.Uint64("lines", n))
	err := o.Handler.Handle(ctx, r)
	if err != nil {
		o.lost.Add(n)
	}
	return err
}

// Open opens the log's file, if it has one.
func Open(cfg Config) (*Logs, error) {
	l := &Logs{categories: cfg.Categories}
	var outputs []Output
	if cfg.Console != nil {
		l.addNonblocking(cfg.Console, cfg.OnConsole)
		outputs = append(outputs, cfg.OnConsole)
		l.console = true
	}
	if cfg.File.Name != "" {
		file, err := openFile(cfg.File)
		if err != nil {
			return nil, fmt.Errorf("log file: %w", err)
		}
		l.file = file
		l.addNonblocking(file, cfg.InFile)
		outputs = append(outputs, cfg.InFile)
	}
	if cfg.Syslog.Address != "" {
		l.syslog = openSyslog(cfg.Syslog)
		l.add(l.syslog, cfg.InSyslog)
		outputs = append(outputs, cfg.InSyslog)
	}
	if cfg.Publish {
		l.exchange = &exchange{json: cfg.InExchange.JSON, lines: make(chan Line, publishedLines)}
		l.add(l.exchange, cfg.InExchange)
		outputs = append(outputs, cfg.InExchange)
	}
	l.remember(outputs)
	return l, nil
}

// addNonblocking adds an output whose writes may block.
func (l *Logs) addNonblocking(w io.Writer, o Output) {
	n := &nonblocking{w: w}
	n.lost = &l.add(n, o).lost
	l.queued = append(l.queued, n)
}

func (l *Logs) add(w io.Writer, o Output) *sink {
	options := &slog.HandlerOptions{Level: slog.LevelDebug} // the output's own is asked first
	var h slog.Handler = slog.NewTextHandler(w, options)
	if o.JSON {
		h = slog.NewJSONHandler(w, options)
	}
	if to, is := w.(interface{ current() *record }); is {
		h = leveled{h, to.current()}
	}
	s := &sink{logs: l, level: o.Level}
	l.outs = append(l.outs, output{Handler: h, sink: s})
	return s
}

// Logger writes to all outputs.
func (l *Logs) Logger() *slog.Logger {
	return slog.New(slog.NewMultiHandler(l.outs...))
}

// SetLevel changes what is written from now on, to all outputs and of all categories but
// those that are switched off.
func (l *Logs) SetLevel(name string) error {
	level, err := ParseLevel(name)
	if err == nil {
		l.level.Set(level)
		l.set.Store(true)
	}
	return err
}

// Reopen begins the file anew under its name, for who has moved the old one away.
func (l *Logs) Reopen() error {
	if l.file == nil {
		return nil
	}
	return l.file.reopen()
}

// Close closes the file, and sends the last lines.
func (l *Logs) Close() error {
	if l.syslog != nil {
		l.syslog.close()
	}
	var stalled error
	for _, n := range l.queued {
		stalled = cmp.Or(n.flush(), stalled)
	}
	if stalled != nil {
		return stalled // closing the file would block too
	}
	if l.file == nil {
		return nil
	}
	return l.file.close()
}
