//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// overheadLimit is the time allowed for a measurement beyond its configured duration.
	overheadLimit = time.Minute
	// queueLimit is the extra time allowed for setting up each queue.
	queueLimit = 200 * time.Millisecond
	// featureLimit is the extra time allowed for a feature workload, which can have several phases or a fixed number of messages.
	featureLimit = 3 * time.Minute
	// tailLimit caps the wait after the last delivery for the broker's background work, such as replicating acknowledgements.
	tailLimit = 300 * time.Millisecond
	// These cap the warm-up. Without them, a slow broker would take seconds to drain it.
	warmUpDeliveries = 500
	warmUpBytes      = 8 * mib
	// idleDelay lets a new cluster finish starting before its idle CPU use is measured.
	idleDelay = time.Second
)

// measure is like sample, for a cluster that runs alone.
func (s *session) measure(ctx context.Context, w Workload) (Result, error) {
	if err := isolate(ctx, s); err != nil {
		return Result{}, err
	}
	return s.sample(ctx, s.broker, w)
}

// sample runs one workload on new queues. After an error, the cluster must not be used again.
func (s *session) sample(ctx context.Context, broker string, w Workload) (r Result, err error) {
	switch c := s.Cluster.(type) {
	case rabbitMQCluster:
		s.Cluster = c.withQueuesOf(broker)
	case warrenCluster:
		s.Cluster = c.withQueuesOf(broker)
	}
	s.broker, s.samples = broker, s.samples+1
	w.Name = fmt.Sprint(w.Name, "-", s.samples)                               // a broker may still be deleting the previous sample's queues
	limit := 2*w.Measure + overheadLimit + time.Duration(w.Queues)*queueLimit // filling or draining a backlog can take as long as the load
	if w.custom != nil {
		limit = 2*tenantPhases*w.Measure + featureLimit
	}
	err = s.within(ctx, limit, func(ctx context.Context) error {
		if w.custom != nil {
			return w.custom(ctx, s, w, &r)
		}
		switch w.Kind {
		case Pattern:
			return s.measurePattern(ctx, w, &r)
		case IdleClients:
			return s.measureIdleClients(ctx, &r)
		case Bulk:
			return s.measureBulk(ctx, w, &r)
		case Failover:
			return s.measureFailover(ctx, w, &r)
		}
		t := w.topology()
		if w.UsesEveryNode() {
			t.Nodes, t.AnyLeader = len(s.Processes().Nodes), true
		}
		if err := s.declare(ctx, t); err != nil {
			return err
		}
		measure := s.measureMessages
		if w.Kind == Latency {
			measure = s.measureLatency
		}
		if err := measure(ctx, w, t, &r); err != nil || w.LeavesQueues {
			return err
		}
		return s.delete(ctx, t)
	})
	return r, err
}

// measureMessages runs a workload on existing queues. It drains the warm-up messages first, so the CPU time covers only the measured
// messages. The measurement lasts from the first publish to the last acknowledgement, so a broker gains nothing by building a backlog.
func (s *session) measureMessages(ctx context.Context, w Workload, t Topology, r *Result) error {
	return withLoad(ctx, s, w, t, func(ctx context.Context, l *load) error {
		if t.Protocol == MQTT { // the subscriptions just created the MQTT queues, which may have no leader yet
			if err := s.awaitLeaders(ctx, t); err != nil {
				return err
			}
		}
		if err := l.publish(ctx, w.Warm, min(warmUpDeliveries/int(t.deliveriesPerMessage()), warmUpBytes/w.Size/w.Publishers)); err != nil {
			return err
		}
		if err := l.drain(ctx); err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
		if err := s.measureLoad(ctx, l, w.Measure, math.MaxInt, r); err != nil {
			return err
		}
		check := s.checkLeaders
		if t.AnyLeader { // a leader change does not invalidate such a sample
			check = s.awaitLeaders
		}
		if err := check(ctx, t); err != nil {
			return fmt.Errorf("after the measurement: %w", err)
		}
		return nil
	})
}

// measureLoad publishes for the given duration, up to `limit` messages per publisher. It then waits for all confirms and deliveries.
func (s *session) measureLoad(ctx context.Context, l *load, duration time.Duration, limit int, r *Result) error {
	l.reset()
	cpuBefore, err := awaitQuiet(ctx, tailLimit, s)
	if err != nil {
		return err
	}
	s.delayed()
	clientBefore, start := cpuClock(unix.CLOCK_PROCESS_CPUTIME_ID), time.Now()
	if err := l.publish(ctx, duration, limit); err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	publishing := time.Since(start).Seconds()
	confirmed, delivered := l.confirmed.Load(), l.delivered.Load()
	r.PerSec, r.DeliveredPerSec = float64(confirmed)/publishing, float64(delivered)/publishing
	r.Backlog = max(0, confirmed*l.topology.deliveriesPerMessage()-delivered)
	if r.NodeRSS, err = s.meter.RSS(); err != nil {
		return err
	}
	if err := l.drain(ctx); err != nil {
		return err
	}
	r.Seconds = time.Since(start).Seconds()
	client := cpuClock(unix.CLOCK_PROCESS_CPUTIME_ID) - clientBefore
	cpuAfter, err := awaitQuiet(ctx, tailLimit, s)
	if err != nil {
		return err
	}
	if r.Count = l.count(); r.Count == 0 {
		return fmt.Errorf("no message was published in %v; use a longer duration", duration)
	}
	r.CPU, r.ClientCPU = micros(cpuAfter-cpuBefore)/float64(r.Count), micros(client)/float64(r.Count)
	r.Packets, r.Syncs = s.delayed()
	latency := l.latency()
	r.P50, r.P99 = latency.quantile(0.5), latency.quantile(0.99)
	return nil
}

func (s *session) measureIdle(ctx context.Context, duration time.Duration, r *Result) error {
	cpu, err := s.observe(r, func() error { return wait.Sleep(ctx, duration) })
	if err != nil {
		return err
	}
	r.IdlePercent = 100 * cpu.Seconds() / r.Seconds
	return nil
}

// observe calls do() and returns the cluster's CPU time during the call. It stores the elapsed time and the final memory use in r.
func (s *session) observe(r *Result, do func() error) (time.Duration, error) {
	before, err := s.meter.CPU()
	if err != nil {
		return 0, err
	}
	start := time.Now()
	if err := do(); err != nil {
		return 0, err
	}
	r.Seconds = time.Since(start).Seconds()
	after, err := s.meter.CPU()
	if err != nil {
		return 0, err
	}
	r.NodeRSS, err = s.meter.RSS()
	return after - before, err
}

// cpuClock reads a CPU clock of the calling process or thread.
func cpuClock(clock int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		panic(fmt.Sprintf("read clock %d: %v", clock, err)) // unreachable: every Linux kernel has these clocks
	}
	return time.Duration(t.Nano())
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }
func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
