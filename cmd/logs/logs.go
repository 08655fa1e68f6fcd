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

// None is the level that disables logging.
const None = slog.Level(100)

// levels maps RabbitMQ's and slog's level names to slog levels. Several names share a level.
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

// Output configures one log destination.
type Output struct {
	Level slog.Level
	JSON  bool
}

// Config configures the log destinations.
type Config struct {
	Console io.Writer // disabled if nil
	OnConsole,
	InFile,
	InSyslog,
	InExchange Output
	File   File   // file output; disabled if the file name is empty
	Syslog Syslog // syslog output; disabled if the address is empty
	// Publish enables the log exchange output; see Logs.Published.
	Publish bool
	// Categories holds per-category levels, which override the levels of the outputs.
	Categories map[string]slog.Level
}

// Logs is the set of open log outputs.
type Logs struct {
	level    slog.LevelVar // level for all outputs; used only after a call to SetLevel
	set      atomic.Bool
	outs     []slog.Handler
	queued   []*nonblocking // the writers for the console and the file
	file     *rotating      // nil if disabled
	syslog   *syslog        // nil if disabled
	exchange *exchange      // nil if disabled
	recent   recent

	console bool // whether console output is enabled

	categories map[string]slog.Level // shared with Config.Categories; read-only
}

// sink is the state of one log destination, shared by all loggers.
type sink struct {
	logs  *Logs
	level slog.Level
	lost  atomic.Uint64 // lines dropped since the last successful write
}

// output is a slog.Handler that writes to a sink.
type output struct {
	slog.Handler
	*sink
	category string // empty if the logger has no category
}

func (o output) Enabled(_ context.Context, l slog.Level) bool { return l >= o.least() }

// Handle writes a line. Because slog discards write errors, Handle counts the failed lines. It reports the count after the next successful
// write.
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

// Open opens the configured outputs.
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

// addNonblocking adds an output that writes to w. Logging continues even if a write to w blocks.
func (l *Logs) addNonblocking(w io.Writer, o Output) {
	n := &nonblocking{w: w}
	n.lost = &l.add(n, o).lost
	l.queued = append(l.queued, n)
}

func (l *Logs) add(w io.Writer, o Output) *sink {
	options := &slog.HandlerOptions{Level: slog.LevelDebug} // accept all levels here, because the output type does the filtering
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

// Logger returns a logger that writes to all outputs.
func (l *Logs) Logger() *slog.Logger {
	return slog.New(slog.NewMultiHandler(l.outs...))
}

// SetLevel sets the level of all outputs and categories. Disabled categories stay disabled.
func (l *Logs) SetLevel(name string) error {
	level, err := ParseLevel(name)
	if err == nil {
		l.level.Set(level)
		l.set.Store(true)
	}
	return err
}

// Reopen reopens the log file after external rotation.
func (l *Logs) Reopen() error {
	if l.file == nil {
		return nil
	}
	return l.file.reopen()
}

// Close flushes buffered lines and closes the file.
func (l *Logs) Close() error {
	if l.syslog != nil {
		l.syslog.close()
	}
	var stalled error
	for _, n := range l.queued {
		stalled = cmp.Or(n.flush(), stalled)
	}
	if stalled != nil {
		return stalled // a write is blocked, so closing the file could block too
	}
	if l.file == nil {
		return nil
	}
	return l.file.close()
}
