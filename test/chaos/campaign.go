package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/test/chaos/counts"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/chaos/variant"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// healthLimit is the time allowed for the cluster to become healthy. On an overloaded machine, rebuilding all replicas of a wiped node
	// takes more than a minute.
	healthLimit = 5 * time.Minute
	// recoveryLimit is the time allowed for a healthy cluster to deliver outstanding messages. The limit is generous, because it only has
	// to detect a stuck cluster.
	recoveryLimit = 60 * time.Second
	// drainLimit is the timeout for emptying the queues at the end. It allows extra time, because backlogs grow during the campaign.
	drainLimit = 90 * time.Second
	// stopLimit is twice Warren's guaranteed shutdown time after SIGTERM.
	stopLimit = 40 * time.Second
	// hangLimit replaces the limits above in an untimed campaign.
	hangLimit = 6 * time.Minute
	// balanceWait is how long a lasting fault waits for the leaders to return to their preferred nodes.
	balanceWait = 30 * time.Second
	// quietPeriod separates a recovery from the next fault.
	quietPeriod = time.Second
	pollPeriod  = 200 * time.Millisecond
)

// errOverdue means that client operations missed a deadline. It only stops fault injection, because the history already records the miss.
var errOverdue = errors.New("a checkpoint was missed")

// campaign injects faults one at a time and lets the cluster recover after each.
type campaign struct {
	rec     *history.Recorder
	bed     *testbed.Testbed
	clients *workload.Clients
	untimed bool
	pair    *counts.Pair // only in a campaign with the faults of the group Counts
	// revertRounds counts the rounds of reverts that have begun.
	revertRounds int
	// mayExit is indexed by node number. An entry is true during a disk fault, when the node's process is allowed to exit.
	mayExit [maxNodes + counts.StandbyNodes + 1]atomic.Bool
}

func runCampaign(ctx context.Context, cfg childConfig) (err error) {
	file, err := os.Create(filepath.Join(cfg.Out, historyFile))
	if err != nil {
		return err
	}
	c := &campaign{rec: history.NewRecorder(file), untimed: cfg.Untimed}
	defer func() { err = errors.Join(err, c.rec.Flush(), file.Close()) }()
	c.rec.Record(history.Event{Type: history.Start, Detail: cfg.Replay, Name: time.Now().UTC().Format(time.RFC3339Nano), Untimed: cfg.Untimed})
	for _, reason := range cfg.Skipped {
		c.rec.Record(history.Event{Type: history.FaultSkipped, Detail: reason})
	}
	const keptPerMinute = 10 << 20 // about twice what the streams without retention store
	run, flags := c.run, nodeFlags(cfg.Config)
	if cfg.injects(func(k faultKind) bool { return k.counts }) {
		run, flags = c.runCounts, nil
	}
	c.bed, err = testbed.New(testbed.Config{
		Nodes: cfg.Nodes, Binary: cfg.Warren, Scratch: cfg.Scratch, Logs: cfg.Out, Flags: flags, OnExit: c.recordExit,
		Env:            variant.Of(cfg.Seed).Env(),
		ExtraDiskBytes: int64(cfg.Duration/time.Minute) * keptPerMinute,
		HostNames:      cfg.injects(func(k faultKind) bool { return k.needs == hostNames }),
	})
	if err != nil {
		return err
	}
	var hosts []string
	for _, n := range c.bed.Nodes {
		hosts = append(hosts, testbed.Host(n.ID))
	}
	c.clients = workload.New(c.rec, hosts, cfg.Workloads, cfg.Seed)
	if cfg.Untimed {
		c.clients.HangLimit, c.clients.Lateness = hangLimit, hangLimit
	}
	c.abortOn(run(ctx, cfg.Config))
	err = c.bed.Close()
	c.rec.Record(history.Event{Type: history.End})
	return err
}

// nodeFlags returns the server flags. It omits the flags of unused protocols, because Warren 0.1.0 does not support them.
func nodeFlags(cfg Config) (flags []string) {
	if cfg.Nodes == maxNodes { // keep the total number of groups close to that of a three-node cluster
		flags = append(flags, "--groups-per-node", "2")
	}
	if cfg.uses(workload.STOMP) || cfg.uses(workload.Seams) {
		flags = append(flags, "--stomp-listen", ":"+workload.STOMPPort)
	}
	if cfg.uses(workload.MQTT) || cfg.uses(workload.Seams) {
		flags = append(flags, "--mqtt-listen", ":"+workload.MQTTPort)
	}
	if cfg.uses(workload.Streams) {
		flags = append(flags, "--stream-listen", ":"+workload.StreamPort)
	}
	return flags
}

func (c *campaign) run(ctx context.Context, cfg Config) error {
	underLoad, rounds, err := phases(cfg)
	if err != nil {
		return err
	}
	if err := c.awaitHealthy(ctx); err != nil {
		return err
	}
	// A new queue is placed in a group led by the declaring node. Wait until the leaders are balanced, so that the measured queues are
	// spread over all nodes.
	if err := c.poll(ctx, recoveryLimit, func() error { return c.bed.Balanced(ctx) }); err != nil {
		return err
	}
	if err := c.clients.Declare(ctx); err != nil {
		return err
	}
	var running sync.WaitGroup
	defer running.Wait()
	clientCtx, stopClients := context.WithCancel(ctx)
	defer stopClients()
	running.Go(func() { c.clients.Run(clientCtx) })

	seams := &seamRounds{clients: c.clients, enabled: cfg.uses(workload.Seams)}
	err = c.injectFaults(ctx, cfg, underLoad, seams)
	c.abortOn(seams.finish(ctx))
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	c.abortOn(err)
	if err := c.drain(ctx); err != nil {
		return err
	}
	stopClients() // even an idle client writes to the log, such as a stream consumer that rejoins its group
	running.Wait()
	if digestErr := c.recordFinalDigests(ctx); digestErr != nil || err != nil {
		return digestErr
	}
	if err := c.runRevertRounds(ctx, cfg, rounds); err != nil {
		return err
	}
	return c.runOnlyCopy(ctx, cfg, underLoad)
}

func (c *campaign) abortOn(err error) {
	if err != nil && !errors.Is(err, errOverdue) && !errors.Is(err, counts.ErrViolated) {
		c.rec.Record(history.Event{Type: history.Aborted, Detail: err.Error()})
	}
}

func (c *campaign) recordExit(e testbed.Exit) {
	c.rec.Record(history.Event{Type: history.Exit, Node: e.Node, Detail: e.Detail, Explained: !e.Panicked && c.mayExit[e.Node].Load()})
}

func (c *campaign) injectFaults(ctx context.Context, cfg Config, faults phase, seams *seamRounds) (err error) {
	if err := c.recover(ctx); err != nil {
		return err
	}
	end, onlyKills := c.rec.Now()+faults.duration, true
	for planned := range plan(cfg.Seed, cfg.Nodes, faults.kinds) {
		if err := wait.Sleep(ctx, quietPeriod); err != nil || c.rec.Now() >= end {
			return err
		}
		if err := seams.advance(ctx); err != nil {
			return err
		}
		if cfg.uses(workload.Failover) && !cfg.Untimed {
			planned = planned.withGapLimit()
		}
		if planned.kind.lasting {
			if planned, err = c.aim(ctx, planned); err != nil {
				return err
			}
		}
		began := c.rec.Now()
		fmt.Printf("%7.1fs %s", began.Seconds(), planned)
		err := c.inject(ctx, planned)
		healed := c.rec.Now()
		if err == nil {
			err = c.recover(ctx)
		}
		if onlyKills = onlyKills && strings.HasPrefix(planned.kind.name, "kill"); onlyKills && err == nil {
			err = c.requireCleanStarts(ctx)
		}
		if err != nil {
			fmt.Printf(": %v\n", err)
			return fmt.Errorf("%s: %w", planned, err)
		}
		fmt.Printf(": took %.1fs, recovered %.1fs later\n", (healed - began).Seconds(), (c.rec.Now() - healed).Seconds())
	}
	return nil
}

// aim prepares a lasting fault, which tests the most if its target leads groups. After repeated faults, a node may refuse to lead for
// minutes, so unbalanced leaders are only noted.
func (c *campaign) aim(ctx context.Context, p plannedFault) (plannedFault, error) {
	balancing, cancel := context.WithTimeout(ctx, balanceWait)
	defer cancel()
	if err := wait.Poll(balancing, pollPeriod, func() error { return c.bed.Balanced(ctx) }); err != nil {
		c.rec.Record(history.Event{Type: history.Note, Detail: "the leaders are not balanced: " + err.Error()})
	}
	if !p.aimsAtMetaLeader() {
		return p, nil
	}
	err := c.poll(ctx, recoveryLimit, func() error {
		leader, err := c.bed.MetaLeader(ctx)
		if err == nil {
			p = p.aimedAt(leader)
		}
		return err
	})
	return p, err
}

// recover waits until the cluster is healthy and has completed the outstanding client operations.
func (c *campaign) recover(ctx context.Context) error {
	if err := c.awaitHealthy(ctx); err != nil {
		return err
	}
	if err := c.checkpoint(ctx, recoveryLimit, history.Event{}); err != nil {
		return err
	}
	// Check health again, because a node that needs a replica rebuilt can look healthy until its peers notice the problem.
	if err := c.awaitHealthy(ctx); err != nil {
		return err
	}
	if err := c.awaitHealthyVerdict(ctx); err != nil {
		return err
	}
	for i := range c.mayExit {
		c.mayExit[i].Store(false)
	}
	var replicas []history.Replica
	err := c.poll(ctx, 0, func() (err error) { // only an untimed campaign retries
		replicas, err = c.digests(ctx)
		return err
	})
	if err != nil {
		return err
	}
	c.rec.Record(history.Event{Type: history.Digests, Replicas: replicas})
	c.rec.Record(history.Event{Type: history.Recovered})
	return c.rec.Flush()
}

// requireCleanStarts records any corruption that a node reports. A kill must never corrupt a log. The clients would not notice such a bug,
// because the node repairs its data from its peers.
func (c *campaign) requireCleanStarts(ctx context.Context) error {
	for _, n := range c.bed.Nodes {
		var report string
		err := c.poll(ctx, recoveryLimit, func() (err error) {
			report, err = n.CorruptionReport(ctx)
			return err
		})
		if err != nil {
			return err
		}
		if report != "" {
			c.rec.Record(history.Event{Type: history.CorruptionReported, Node: n.ID, Detail: report})
		}
	}
	return nil
}

// awaitHealthy waits until the cluster is healthy. Like a service manager, it restarts any stopped nodes.
func (c *campaign) awaitHealthy(ctx context.Context) error {
	err := c.poll(ctx, healthLimit, func() error {
		for _, n := range c.bed.Nodes {
			if err := c.startNode(n); err != nil {
				return err
			}
		}
		return c.bed.Healthy(ctx)
	})
	if err != nil {
		return fmt.Errorf("the cluster is not healthy after %s: %w", c.limit(healthLimit), err)
	}
	return nil
}

// awaitHealthyVerdict waits until the cluster itself reports that it is healthy.
func (c *campaign) awaitHealthyVerdict(ctx context.Context) error {
	if c.clients.Operator().AwaitHealthy(ctx, c.limit(healthLimit)) {
		return nil
	}
	return cmp.Or(context.Cause(ctx), errOverdue)
}

// startNode starts a node unless it is running.
func (c *campaign) startNode(n *testbed.Node) error {
	if !n.Running() {
		c.rec.Record(history.Event{Type: history.Returning, Node: n.ID})
	}
	return n.Start()
}

// checkpoint waits until all outstanding client operations finish or the limit expires. It then records a Checkpoint event.
func (c *campaign) checkpoint(ctx context.Context, limit time.Duration, e history.Event) error {
	e.Type, e.Since = history.Checkpoint, c.rec.Now()
	err := c.poll(ctx, limit, func() error {
		if len(c.rec.Overdue(e)) > 0 {
			return errOverdue
		}
		return nil
	})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	c.rec.Record(e)
	if err != nil && len(c.rec.Overdue(e)) == 0 {
		return nil // the work was finished just after the last poll
	}
	return err
}

// errUnsettled makes a poll wait for the cluster to settle, but a timeout is not an error. The last sample goes into the history either way,
// and the history checks decide whether it is a violation.
var errUnsettled = errors.New("not settled")

// drain stops the load. It then records the remaining queue contents.
func (c *campaign) drain(ctx context.Context) error {
	c.clients.Drain()
	c.abortOn(c.checkpoint(ctx, drainLimit, history.Event{Final: true}))
	c.abortOn(c.clients.AuditStreams(ctx))
	c.abortOn(c.clients.AuditStreamFiles(ctx, func(node int) ([]string, error) { return c.bed.Nodes[node-1].Disk.StreamFiles() }))

	var depths map[string]int
	err := c.poll(ctx, recoveryLimit, func() (err error) {
		depths, err = c.clients.Depths(ctx)
		for _, count := range depths {
			if count > 0 {
				return errUnsettled
			}
		}
		return err
	})
	if err != nil && !errors.Is(err, errUnsettled) {
		return err
	}
	for queue, count := range depths {
		c.rec.Record(history.Event{Type: history.Depth, Queue: queue, Count: count})
	}
	return nil
}

// recordFinalDigests records each replica's state checksum, once all replicas of a group have reached the same index.
func (c *campaign) recordFinalDigests(ctx context.Context) error {
	var replicas []history.Replica
	err := c.poll(ctx, recoveryLimit, func() (err error) {
		replicas, err = c.digests(ctx)
		index := map[uint64]uint64{}
		for _, r := range replicas {
			if other, ok := index[r.Group]; ok && other != r.Index {
				return errUnsettled
			}
			index[r.Group] = r.Index
		}
		return err
	})
	if err != nil && !errors.Is(err, errUnsettled) {
		return err
	}
	c.rec.Record(history.Event{Type: history.Digests, Replicas: replicas, Final: true})
	return nil
}

func (c *campaign) digests(ctx context.Context) (replicas []history.Replica, err error) {
	for _, n := range c.bed.Nodes {
		digests, err := n.Digests(ctx)
		if err != nil {
			return nil, err
		}
		for _, d := range digests {
			replicas = append(replicas, history.Replica{Node: n.ID, Group: d.ID, Index: d.Last, Hash: d.Hash})
		}
	}
	return replicas, nil
}

// limit returns the time allowed for a step that must take at most d in a timed campaign.
func (c *campaign) limit(d time.Duration) time.Duration {
	if c.untimed {
		return hangLimit
	}
	return d
}

// poll calls try() until it succeeds. If the time limit expires, poll returns the last error.
func (c *campaign) poll(ctx context.Context, limit time.Duration, try func() error) error {
	for deadline := time.Now().Add(c.limit(limit)); ; {
		if err := try(); err == nil || time.Now().After(deadline) {
			return err
		}
		if err := wait.Sleep(ctx, pollPeriod); err != nil {
			return err
		}
	}
}
