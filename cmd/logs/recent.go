package logs

import (
	"bytes"
	"log/slog"
	"sync"

	"github.com/warrenmq/warren/broker/tail"
)

// recentBytes limits the log lines kept in memory.
const recentBytes = 256 << 10

// recent remembers the newest lines.
type recent struct {
	mu    sync.Mutex
	lines tail.Lines
	ever  uint64 // number of lines ever logged, including evicted lines
}

// Write stores one newline-terminated line.
func (r *recent) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines.Add(bytes.TrimSuffix(line, []byte("\n")))
	r.ever++
	for r.lines.Bytes() > recentBytes && r.lines.Len() > 1 {
		r.lines.Forget()
	}
	return len(line), nil
}

// Recent returns the newest lines logged since the given cursor, limited to the given count. It also returns the number of lines ever
// logged, which is the cursor for the next call.
func (l *Logs) Recent(after uint64, most int) (lines []string, ever uint64) {
	r := &l.recent
	r.mu.Lock()
	defer r.mu.Unlock()
	n := uint64(max(0, most))
	if after <= r.ever { // ignore a cursor beyond the end, because it dates from before a restart
		n = min(n, r.ever-after)
	}
	for _, line := range r.lines.Newest(int(n)) {
		lines = append(lines, string(line))
	}
	return lines, r.ever
}

// Places lists the log destinations in RabbitMQ's notation: a file name, "<stdout>" (the console), "<syslog>" or "<exchange>".
func (l *Logs) Places() (places []string) {
	if l.file != nil {
		places = append(places, l.file.Name)
	}
	if l.console {
		places = append(places, "<stdout>")
	}
	if l.syslog != nil {
		places = append(places, "<syslog>")
	}
	if l.exchange != nil {
		places = append(places, "<exchange>")
	}
	return places
}

// remember adds an in-memory buffer of the newest lines, in the format of the first output. The buffer gets every line accepted by any
// output.
func (l *Logs) remember(outputs []Output) {
	o := Output{Level: slog.LevelInfo}
	for i, other := range outputs {
		if i == 0 {
			o = other
		}
		o.Level = min(o.Level, other.Level)
	}
	l.add(&l.recent, o)
}
