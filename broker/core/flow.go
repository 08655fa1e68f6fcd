package core

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	// flowAfter is how long a publish must be blocked before its connection is shown in the "flow" state. It is also the interval at which
	// the flow monitor samples publishing connections.
	flowAfter = 500 * time.Millisecond
	// flowLogAfter is the delay before a connection in the "flow" state is logged.
	flowLogAfter = time.Second
	// flowLogEvery is the minimum interval between "flow" log messages with the same cause.
	flowLogEvery = 10 * time.Second
	// waitCauses is the length of an array that is indexed by stats.WaitCause.
	waitCauses = stats.WaitMemory + 1
)

// flowReasons explain the state "flow" to operators.
var flowReasons = [waitCauses]string{
	stats.WaitQueue:    "a queue has no leader or accepts messages too slowly",
	stats.WaitMetadata: "the node cannot confirm its definitions with a majority of the cluster",
	stats.WaitClient:   "the client is not reading from its socket",
	stats.WaitMemory:   "the node's memory budget for incoming messages is used up",
}

// flow exposes a publisher's backpressure state to other goroutines.
type flow struct {
	alarm    atomic.Pointer[string] // reason for the alarm that blocks the publisher, or nil
	queue    confirm.Wait           // waiting for space in a queue's publish buffer
	commit   confirm.Wait           // waiting for a transaction's messages; short waits are normal
	metadata confirm.Wait           // waiting for the metadata lease
	memory   confirm.Wait           // waiting for the node's memory budget
	quota    quotaFlow
	watched  atomic.Bool   // the flow monitor will sample the connection again
	sampled  atomic.Uint32 // the stats.WaitCause that the flow monitor inferred from its samples, such as an overdue confirm
}

// blocking reports whether the connection's reader is waiting for buffer space, a commit, the metadata lease or a throttling quota.
func (f *flow) blocking() bool {
	return f.queue.Long(0) || f.commit.Long(0) || f.metadata.Long(0) || f.memory.Long(0) || f.quota.throttled.Long(0)
}

// cause returns why the connection's publishes wait.
func (f *flow) cause() stats.WaitCause {
	switch {
	case f.alarm.Load() != nil:
		return stats.WaitAlarm
	case f.quota.full.Load() != nil:
		return stats.WaitStorageQuota
	case f.quota.throttled.Long(flowAfter):
		return f.quota.throttleCause()
	case f.memory.Long(flowAfter):
		return stats.WaitMemory
	case f.metadata.Long(flowAfter):
		return stats.WaitMetadata
	case f.queue.Long(flowAfter), f.commit.Long(flowAfter):
		return stats.WaitQueue
	}
	return stats.WaitCause(f.sampled.Load())
}

// reason explains why the connection is in the state "flow". It returns "" if the cause does not lead to that state.
func (f *flow) reason(cause stats.WaitCause) string {
	if (cause == stats.WaitRateQuota || cause == stats.WaitStorageQuota) && f.quota.full.Load() == nil {
		return f.quota.last.Load().Reason
	}
	return flowReasons[cause]
}

// watchFlow registers the connection with the flow monitor. Call it before any operation that can block a publisher. If the connection is
// already registered, it costs one atomic load.
func (c *Client) watchFlow() {
	if c.flow.watched.Load() || c.flow.watched.Swap(true) {
		return
	}
	m := &c.b.flows
	m.mu.Lock()
	defer m.mu.Unlock()
	m.active = append(m.active, c)
	wait.Signal(m.wake)
}

// flowMonitor periodically samples the connections that have published recently or are still waiting, and reports their waits in metrics
// and the log. Sampling also finds stalls that block no goroutine, such as an overdue confirm. The monitor is idle when there are no
// publishers.
type flowMonitor struct {
	wake chan struct{}

	mu     sync.Mutex
	active []*Client // clients that have published since the last sample

	// Used only by run.
	states map[*Client]*flowState
	logged [waitCauses]time.Time
}

// flowState is the monitor's last sample of a connection.
type flowState struct {
	active     bool
	cause      stats.WaitCause
	since      time.Time // when the cause began
	logged     bool
	outputFull bool
	awaited    map[*Session]uint64 // number of publishes sent as of the last sample, for each session that was then waiting for confirms
}

func (m *flowMonitor) run(ctx context.Context) {
	m.states = make(map[*Client]*flowState)
	for {
		if len(m.states) == 0 && !wait.On(ctx, m.wake) {
			return
		}
		began := time.Now()
		wait.Sleep(ctx, flowAfter)
		if ctx.Err() != nil {
			for c, s := range m.states {
				s.change(c, stats.NotWaiting)
			}
			return
		}
		m.sampleAll(time.Since(began))
	}
}

func (m *flowMonitor) sampleAll(interval time.Duration) {
	m.mu.Lock()
	active := m.active
	m.active = nil
	m.mu.Unlock()
	for _, c := range active {
		c.flow.watched.Store(false)
		xmaps.GetOrNew(&m.states, c).active = true
	}
	for c, s := range m.states {
		s.sample(c, interval)
		m.log(c, s)
		if !s.active && s.cause == stats.NotWaiting && len(s.awaited) == 0 && !s.outputFull && !c.flow.blocking() {
			delete(m.states, c)
		}
		s.active = false
	}
}

// sample updates the connection's state and the metrics.
func (s *flowState) sample(c *Client, interval time.Duration) {
	queue, metadata, throttled := c.flow.queue.Take(), c.flow.metadata.Take(), c.flow.quota.throttled.Take()
	memory := c.flow.memory.Take()
	unconfirmed, unread := s.stalls(c)
	sampled := stats.NotWaiting
	switch {
	case unread:
		sampled = stats.WaitClient
	case memory.Waits > 1 && memory.Time >= interval/2:
		sampled = stats.WaitMemory
	case unconfirmed, queue.Waits > 1 && queue.Time >= interval/2: // a confirm is overdue, or short waits filled half the interval
		sampled = stats.WaitQueue
	case metadata.Waits > 1 && metadata.Time >= interval/2:
		sampled = stats.WaitMetadata
	case throttled.Time >= interval/2, throttled.Waits > 0 && c.flow.quota.throttled.Long(0):
		sampled = c.flow.quota.throttleCause()
	}
	c.flow.sampled.Store(uint32(sampled))
	s.change(c, c.flow.cause())

	var waited [waitCauses]time.Duration
	waited[stats.WaitQueue], waited[stats.WaitMetadata] = min(queue.Time, interval), min(metadata.Time, interval)
	waited[stats.WaitMemory] = min(memory.Time, interval)
	if throttled.Waits > 0 {
		waited[c.flow.quota.throttleCause()] = min(throttled.Time, interval)
	}
	waited[s.cause] = interval // a wait still in progress counts for the whole interval
	for cause := stats.WaitAlarm; cause < waitCauses; cause++ {
		if waited[cause] > 0 {
			c.cfg.Stats.WaitsFor(cause).Nanoseconds.Add(int64(waited[cause]))
		}
	}
}

// stalls reports two kinds of stall. unconfirmed means that a publish sent before the previous sample still has no confirm. unread means
// that the client is not reading its responses, so the broker had paused socket reads at both that sample and this one.
func (s *flowState) stalls(c *Client) (unconfirmed, unread bool) {
	var awaited map[*Session]uint64
	for _, session := range c.listSessions() {
		if sent, done := session.publishes.progress(); sent > done && !session.stopped.Load() {
			unconfirmed = unconfirmed || s.awaited[session] > done
			xmaps.Put(&awaited, session, sent)
		}
	}
	full := c.conn.Status().Stalled
	unread = s.outputFull && full
	s.awaited, s.outputFull = awaited, full
	return unconfirmed, unread
}

// change records a new wait cause, and updates the per-cause gauges of waiting connections.
func (s *flowState) change(c *Client, cause stats.WaitCause) {
	if cause == s.cause {
		return
	}
	if s.cause != stats.NotWaiting {
		c.cfg.Stats.WaitsFor(s.cause).Connections.Add(-1)
	}
	if cause != stats.NotWaiting {
		c.cfg.Stats.WaitsFor(cause).Connections.Add(1)
	}
	if s.logged {
		c.Logger().Info("publisher flow control ended", "user", c.Info.User, "cause", s.cause.String(), "duration", time.Since(s.since).Round(time.Millisecond))
	}
	s.cause, s.since, s.logged = cause, time.Now(), false
}

// log logs a long wait. It skips alarms and full storage quotas, because the blocking code logs those waits itself.
func (m *flowMonitor) log(c *Client, s *flowState) {
	reason := c.flow.reason(s.cause)
	if reason == "" || s.logged || time.Since(s.since) < flowLogAfter || time.Since(m.logged[s.cause]) < flowLogEvery {
		return
	}
	s.logged, m.logged[s.cause] = true, time.Now()
	c.Logger().Info("publisher under flow control", "user", c.Info.User, "cause", s.cause.String(), "reason", reason,
		"connections_waiting", c.cfg.Stats.WaitsFor(s.cause).Connections.Load())
}
