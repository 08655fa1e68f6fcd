package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	monitoredMemory  = 512 << 20 // the cgroup limit of each node, in bytes
	queuesPerPolicy  = 50
	monitoringTarget = 2.0             // the p99 of a confirm with monitoring, divided by the p99 without
	pollLimit        = 2 * time.Minute // time after the last restart for the pollers to finish their first pass

	// Durations in ticks. A monitored period is as long as the longest interval of a monitor, so each period has the same requests.
	restTicks      = 3 // before a quiet period, for the nodes to finish earlier work
	quietTicks     = 20
	monitoredTicks = 30
	restartTicks   = 15 // after each restart
)

// monitored runs traffic on a large site whose nodes have an enforced memory limit. It first compares the latency of confirms with and
// without monitoring, and then restarts each node while the site is monitored. -n is in thousands of queues. The numbers of consumers,
// channels and policies follow that of the queues. -short shortens the schedule, also with -n.
func monitored(ctx context.Context, r *run) error {
	return withStoppedCluster(r, cluster.Options{}, func(w *cluster.Warren) error {
		if err := w.Confine(monitoredMemory); err != nil {
			return fmt.Errorf("%w: the memory limit cannot be enforced: %w", errSkipped, err)
		}
		if err := limited(ctx, startLimit, w.Serve); err != nil {
			return fmt.Errorf("start the cluster: %w", err)
		}
		queues := r.size(10_000, 500, 1000)
		p := &monitoredRun{r: r, w: w, site: newSite(queues, queues/queuesPerPolicy), tick: time.Second, rounds: 3,
			peaks: make([]int64, len(w.Nodes)), marks: make([]int, len(w.Nodes))}
		if r.short {
			p.tick, p.rounds = time.Second/5, 1
		}
		p.traffic, p.monitors = &siteTraffic{queues: p.site.names, addrs: w.Addrs()}, newMonitors(w.Nodes, p.site.names, p.tick)
		err := p.run(ctx)
		if !errors.Is(err, errNodeFailed) {
			err = errors.Join(p.checkNodes(), err) // a failed node explains other errors
		}
		return errors.Join(err, p.report())
	})
}

var errNodeFailed = errors.New("node failure")

type monitoredRun struct {
	r        *run
	w        *cluster.Warren
	site     *site
	traffic  *siteTraffic
	monitors *monitors
	tick     time.Duration // the unit of the schedule
	rounds   int           // pairs of a quiet and a monitored period

	peaks                      []int64 // peak RSS by node, over all its processes
	marks                      []int   // log lines that have been checked, by node
	quiet, watched, restarting []timeSpan
}

func (p *monitoredRun) run(ctx context.Context) error {
	began := time.Now()
	if err := p.site.create(ctx, &p.w.Set); err != nil {
		return err
	}
	defer inBackground(ctx, p.traffic.run).stop()
	if err := p.awaitSite(ctx); err != nil {
		return err
	}
	p.r.printf("%d queues, %d policies, %d consumers and %d channels on %d connections after %.0f s; %d msg/s", len(p.site.names), p.site.policies,
		p.traffic.consumers(), p.traffic.channels(), p.traffic.clients(), time.Since(began).Seconds(), siteRate)
	for range p.rounds {
		if err := p.comparePeriods(ctx); err != nil {
			return err
		}
	}
	if err := p.rollingRestart(ctx); err != nil {
		return err
	}
	return p.traffic.drain(ctx)
}

// awaitSite waits until the cluster has converged and all clients are connected.
func (p *monitoredRun) awaitSite(ctx context.Context) error {
	if err := limited(ctx, elasticSettle, p.w.AwaitSettled); err != nil {
		return err
	}
	return p.site.await(ctx, p.w.Nodes[0], p.traffic.channels(), p.traffic.consumers())
}

// comparePeriods runs one period without monitoring, and one with it.
func (p *monitoredRun) comparePeriods(ctx context.Context) error {
	if err := p.hold(ctx, restTicks); err != nil {
		return err
	}
	began := time.Now()
	if err := p.hold(ctx, quietTicks); err != nil {
		return err
	}
	switched, monitoring := time.Now(), inBackground(ctx, p.monitors.run)
	err := p.hold(ctx, monitoredTicks)
	monitoring.stop()
	p.quiet, p.watched = append(p.quiet, timeSpan{began, switched}), append(p.watched, timeSpan{switched, time.Now()})
	return err
}

// rollingRestart restarts each node with monitoring on, and continues until every queue has been read.
func (p *monitoredRun) rollingRestart(ctx context.Context) error {
	defer inBackground(ctx, p.monitors.run).stop()
	for i, n := range p.w.Nodes {
		began := time.Now()
		if err := p.restart(ctx, i); err != nil {
			return fmt.Errorf("restart of %s: %w", n.Name, err)
		}
		restarted := time.Now()
		if err := p.awaitSite(ctx); err != nil {
			return fmt.Errorf("after the restart of %s: %w", n.Name, err)
		}
		settled := time.Now()
		p.r.printf("%s restarted in %.1f s; leaders and clients were back %.1f s later", n.Name, restarted.Sub(began).Seconds(), settled.Sub(restarted).Seconds())
		if err := p.hold(ctx, restartTicks); err != nil {
			return err
		}
		p.restarting = append(p.restarting, timeSpan{began, time.Now()})
		if len(p.traffic.ledger.latencies(timeSpan{settled, time.Now()})) == 0 {
			return fmt.Errorf("no message was confirmed after the restart of %s", n.Name)
		}
	}
	for deadline := time.Now().Add(pollLimit); p.monitors.unread.Load() > 0; {
		if time.Now().After(deadline) {
			return fmt.Errorf("the pollers have not read %d of the queues", p.monitors.unread.Load())
		}
		if err := p.hold(ctx, 1); err != nil {
			return err
		}
	}
	return nil
}

func (p *monitoredRun) restart(ctx context.Context, node int) error {
	if err := p.checkNodes(); err != nil {
		return err
	}
	n, restarts := p.w.Nodes[node], &p.monitors.restarts[node]
	restarts.Add(1)
	defer restarts.Add(1)
	if err := n.Stop(ctx); err != nil {
		return err
	}
	if n.ExitCode() != 0 {
		return nodeExited(n)
	}
	return limited(ctx, elasticSettle, func(ctx context.Context) error { return startNode(ctx, n) })
}

// hold lets some ticks pass, and checks the nodes after each.
func (p *monitoredRun) hold(ctx context.Context, ticks int) error {
	began := time.Now()
	for i := range ticks {
		if err := errors.Join(wait.Sleep(ctx, time.Until(began.Add(time.Duration(i+1)*p.tick))), p.checkNodes()); err != nil {
			return err
		}
	}
	return nil
}

// checkNodes updates the peaks. It returns an error if a node has exited, or has logged an alarm since the last check.
func (p *monitoredRun) checkNodes() (failures error) {
	for i, n := range p.w.Nodes {
		mark := n.Log.Mark()
		if alarms := n.Log.Matching(p.marks[i], "alarm set"); len(alarms) > 0 {
			failures = errors.Join(failures, fmt.Errorf("%w: %s raised an alarm: %s", errNodeFailed, n.Name, alarms[0]))
		}
		p.marks[i] = mark
		peak, err := n.PeakResident()
		if err != nil {
			failures = errors.Join(failures, nodeExited(n))
		}
		p.peaks[i] = max(p.peaks[i], peak)
	}
	return failures
}

func nodeExited(n *cluster.Node) error {
	return fmt.Errorf("%w: %s has exited with code %d (-1 is a signal, such as the kill at the memory limit); its log ends with:\n%s",
		errNodeFailed, n.Name, n.ExitCode(), n.Log.Tail(3))
}

// report prints the results, also those of a failed run. It returns the failures of the monitors.
func (p *monitoredRun) report() error {
	for i, n := range p.w.Nodes {
		p.r.printf("%s: peak RSS %d MiB of the %d MiB that its cgroup allows", n.Name, p.peaks[i]>>20, monitoredMemory>>20)
	}
	c := p.traffic.ledger.count()
	p.r.printf("messages: %d published, %d confirmed, %d of these not consumed, %d duplicates", c.published, c.confirmed, c.missing, c.duplicates)
	if n := p.traffic.disconnects.Load(); n > 0 {
		p.r.printf("clients: %d lost or refused connections, the last with: %v", n, p.traffic.lastError.Load())
	}
	for i := range p.quiet {
		p.r.printf("round %d: the p99 of a confirm is %.1f ms without monitoring, and %.1f ms with it", i+1,
			percentileMillis(p.traffic.ledger.latencies(p.quiet[i]), 99), percentileMillis(p.traffic.ledger.latencies(p.watched[i]), 99))
	}
	quiet, watched := p.printLatency("without monitoring", p.quiet), p.printLatency("with monitoring", p.watched)
	p.printLatency("during the restarts", p.restarting)
	if quiet > 0 && watched > 0 {
		p.r.printf("monitoring multiplies the p99 of a confirm by %.2f (target %.0f: %s)", watched/quiet, monitoringTarget, againstTarget(watched <= monitoringTarget*quiet))
	}
	p.r.printf("requests:")
	return p.monitors.report(p.r)
}

// printLatency prints the latency of the confirms in some periods, and returns their p99 in milliseconds.
func (p *monitoredRun) printLatency(when string, spans []timeSpan) float64 {
	all := p.traffic.ledger.latencies(spans...)
	p99 := percentileMillis(all, 99)
	p.r.printf("%d confirms %s: p50 %.1f ms, p99 %.1f ms, slowest %.0f ms", len(all), when, percentileMillis(all, 50), p99, percentileMillis(all, 100))
	return p99
}

// percentileMillis returns a percentile of sorted durations, or 0 if there are none.
func percentileMillis(sorted []time.Duration, percent int) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return 1000 * sorted[(len(sorted)*percent+99)/100-1].Seconds()
}
