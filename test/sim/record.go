package sim

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// recordLines is the number of log lines kept for a failure report.
const recordLines = 4000

// record holds the most recent log lines of all nodes, ordered by virtual time.
type record struct {
	began time.Time
	level slog.Level

	mu      sync.Mutex
	lines   []string
	next    int
	reverts []string // the events of revert.Record, which the checks need even if lines has dropped them

	backoffEnd time.Time // the latest time until which a node has announced to keep leadership from a peer
}

func (r *record) noteBackoff(end time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if end.After(r.backoffEnd) {
		r.backoffEnd = end
	}
}

func (r *record) endOfBackoff() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.backoffEnd
}

func (r *record) noteRevert(line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reverts = append(r.reverts, line)
}

func (r *record) revertLines() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.reverts, "\n")
}

func (r *record) add(line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.lines) < recordLines {
		r.lines = append(r.lines, line)
		return
	}
	r.lines[r.next] = line
	r.next = (r.next + 1) % recordLines
}

// String returns the recorded lines, oldest first.
func (r *record) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(append(append([]string(nil), r.lines[r.next:]...), r.lines[:r.next]...), "\n")
}

// nodeHandler is a slog.Handler that adds one node's log lines to the simulation's combined log.
type nodeHandler struct {
	record *record
	name   string
	attrs  []slog.Attr
	p      *process // nil: the simulation itself
}

func (h *nodeHandler) Enabled(_ context.Context, l slog.Level) bool {
	return l >= h.record.level && (h.p == nil || !h.p.dead.Load())
}

func (h *nodeHandler) Handle(_ context.Context, r slog.Record) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%9.4f %-4s %-5s %s", r.Time.Sub(h.record.began).Seconds(), h.name, r.Level, r.Message)
	r.AddAttrs(h.attrs...)
	r.Attrs(func(a slog.Attr) bool {
		fmt.Fprintf(&b, " %s=%v", a.Key, a.Value)
		if a.Key == "delay" && strings.HasPrefix(r.Message, "node has failed repeatedly") {
			h.record.noteBackoff(r.Time.Add(a.Value.Duration()))
		}
		return true
	})
	h.record.add(b.String())
	if strings.HasPrefix(r.Message, "data has gone back in time") {
		h.record.noteRevert(b.String())
	}
	return nil
}

func (h *nodeHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	derived := *h
	derived.attrs = slices.Concat(h.attrs, attrs)
	return &derived
}

func (h *nodeHandler) WithGroup(string) slog.Handler { return h }
