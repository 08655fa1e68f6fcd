// Package memory manages a node's memory budget. It sets the budget's size, accounts for definitions and caches, and reports usage.
package memory

import (
	"context"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// baseBytes is the memory of an idle node, including its executable.
	baseBytes = 64 << 20
	// minLimit keeps a node usable with a tiny watermark.
	minLimit = 64 << 20
	// warnInterval is the minimum interval between warnings about the same budget.Use.
	warnInterval = time.Minute
)

// limitFor returns the budget for a memory watermark: two thirds of the memory above baseBytes. The last third is headroom for the garbage
// collector. Without it, a full budget could raise the memory alarm and block the publishers of all virtual hosts.
func limitFor(watermark, total uint64) int64 {
	return max((int64(min(watermark, total))-baseBytes)/3*2, minLimit)
}

// Monitor owns a node's memory budget.
type Monitor struct {
	Budget      *budget.Budget
	Definitions *Definitions

	total  uint64
	gauges []gauge
	logger *slog.Logger
}

// gauge measures the memory of a component with its own limit. The budget counts that memory but does not limit it.
type gauge struct {
	account *budget.Account
	bytes   func() int64
}

// New returns a Monitor. total is the node's memory in bytes. The budget has its minimum size until FollowWatermark is called.
func New(total uint64, state State, logger *slog.Logger) *Monitor {
	b := budget.New(minLimit)
	return &Monitor{Budget: b, Definitions: newDefinitions(b, state), total: total, logger: logger}
}

// FollowWatermark raises the budget to match a new watermark. It never lowers the budget. Operators lower the watermark to block
// publishers, and they expect consumers to keep working.
func (m *Monitor) FollowWatermark(watermark uint64) {
	m.Budget.SetLimit(max(m.Budget.Status().Limit, limitFor(watermark, m.total)))
}

// Measure registers a callback that reports memory usage. Run charges the result to the budget. Call Measure before Run.
func (m *Monitor) Measure(use budget.Use, bytes func() int64) {
	m.gauges = append(m.gauges, gauge{m.Budget.Account(use, ""), bytes})
}

// Run polls the Measure callbacks and logs memory shortages, once per second. It returns when ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	before := m.Budget.Status()
	var warned [len(before.Uses)]time.Time
	for wait.On(ctx, tick.Next(time.Second)) {
		for _, g := range m.gauges {
			g.account.Set(g.bytes())
		}
		m.Definitions.measureSessions()
		now := m.Budget.Status()
		for i, u := range now.Uses {
			refused := u.Refusals - before.Uses[i].Refusals
			waiting := min(u.Waiting, before.Uses[i].Waiting) // brief waits are normal
			if (refused == 0 && waiting == 0) || time.Since(warned[i]) < warnInterval {
				continue
			}
			warned[i] = time.Now()
			m.logger.Warn("clients wait or are refused because memory is short; see warrenctl status", "use", u.Use.String(),
				"used_bytes", u.Bytes, "budget_bytes", now.Limit, "waiting", u.Waiting, "refused", refused)
		}
		before = now
	}
	return nil
}

// Collect adds the metrics of the budget.
func (m *Monitor) Collect(f *metrics.Families) {
	s := m.Budget.Status()
	f.Gauge("warren_memory_budget_bytes", "Size of the node's memory budget.", float64(s.Limit))
	for _, u := range s.Uses {
		use := u.Use.String()
		f.Gauge("warren_memory_budget_used_bytes", "Memory that is charged to the budget.", float64(u.Bytes), "use", use)
		f.Gauge("warren_memory_budget_waiting", "Requests that are waiting for memory.", float64(u.Waiting), "use", use)
		f.Counter("warren_memory_budget_waits_total", "Requests that had to wait for memory.", u.Waits, "use", use)
		f.Counter("warren_memory_refusals_total", "New objects that were refused because they did not fit in the budget.", u.Refusals, "use", use)
	}
}
