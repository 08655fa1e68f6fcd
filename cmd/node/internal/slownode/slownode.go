// Package slownode keeps leadership away from slow or repeatedly failing nodes.
//
// Each node detects its own slowness by comparing its delays with the delays reported by its peers. A node cannot count its own crashes, so
// its peers count its failures. Both results are only preferences. A slow or failing node still leads a group if no other replica can lead.
package slownode

import (
	"context"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/cmd/node/internal/gauge"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/wait"
)

const pollInterval = 200 * time.Millisecond // aligned with the stall monitor's interval, so that both share one wake-up

// plannedFor is how long the effects of a planned restart last, such as the return of leadership. It also outlasts a scrape interval.
const plannedFor = 90 * time.Second

// Config holds the dependencies of a Watcher.
type Config struct {
	Self   string // ServerID
	Log    *log.Log
	Meta   *meta.Meta
	Conns  *peer.Conns
	Flags  *nodestate.Flags
	Logger *slog.Logger

	Root      fs.FS // has /proc and /sys; nil if the node does not run on a real machine
	Disk      log.FS
	ProbeFile string // on the disk of the log
}

// Watcher measures this node's delays and counts the failures of its peers.
type Watcher struct {
	cfg     Config
	sampler sampler // owned by Run

	mu       sync.Mutex
	detector detector
	peers    map[string]outages // by ServerID
	throttle throttle
	planned  time.Time // when a peer last began or ended a planned outage
	thawed   time.Time // when this node last continued after a freeze
	isolated bool      // whether the latest poll found no healthy links to a majority
}

// New returns a Watcher.
func New(cfg Config) *Watcher { return &Watcher{cfg: cfg, peers: make(map[string]outages)} }

// Run watches until ctx ends.
func (w *Watcher) Run(ctx context.Context) error {
	var probing sync.WaitGroup
	defer probing.Wait()
	probing.Go(func() { w.probeSlowDisk(ctx) })
	for {
		due := time.Now().Add(tick.Until(pollInterval))
		if !wait.On(ctx, time.After(time.Until(due))) {
			return nil
		}
		now, nodes := time.Now(), w.cfg.Meta.Nodes()
		links := make(map[string]peer.LinkStatus)
		for _, n := range nodes {
			if l := w.cfg.Conns.LinkStatus(n.ID); l.Healthy && l.Inbound && n.ID != w.cfg.Self {
				links[n.ID] = l
			}
		}
		w.checkPeers(now, now.Sub(due), nodes, links)
		w.sampler.add(now.Sub(due), slices.Collect(maps.Values(links)))
		if now.Sub(w.sampler.began) > sampleInterval-pollInterval/2 {
			w.checkQuota(now, nodes)
			w.checkSelf(now, len(nodes), links)
		}
	}
}

// checkPeers counts the peers' failures. late is the delay of this poll, and links holds the healthy links.
func (w *Watcher) checkPeers(now time.Time, late time.Duration, nodes []meta.Node, links map[string]peer.LinkStatus) {
	isolated := 1+len(links) <= len(nodes)/2 // if no majority is reachable, the fault is probably local
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isolated = isolated
	maps.DeleteFunc(w.peers, func(id string, _ outages) bool {
		return !slices.ContainsFunc(nodes, func(n meta.Node) bool { return n.ID == id })
	})
	if late >= minOutage {
		w.thawed = now
	}
	lost := 0
	for id, o := range w.peers {
		if !links[id].Healthy && (o.series.down.IsZero() || now.Sub(o.series.down) < absentAfter) {
			lost++
		}
	}
	local := (isolated && lost > 1) || now.Sub(w.thawed) < 2*minOutage // after a freeze, the links need a moment to fail
	for _, n := range nodes {
		if n.ID == w.cfg.Self {
			continue
		}
		up := links[n.ID].Healthy && !w.cfg.Flags.PeerHas(n.ID, nodestate.FlagDiskStalled)
		planned := n.Drained || w.cfg.Flags.PeerHas(n.ID, nodestate.FlagShuttingDown)
		o := w.peers[n.ID]
		if planned != o.planned {
			o.planned, w.planned = planned, now
		}
		recovered := o.observe(now, up, planned || isolated)
		o.series.observe(now, up, links[n.ID].Epoch, planned, local)
		w.peers[n.ID] = o
		if recovered && o.delay > 0 {
			w.cfg.Logger.Info("node has failed repeatedly; delaying the return of its leadership", "peer", n.Name, "delay", o.delay)
		}
	}
}

// checkQuota measures the CPU throttling, announces it, and compares this node's quota with its peers'.
func (w *Watcher) checkQuota(now time.Time, nodes []meta.Node) {
	if w.cfg.Root == nil {
		return
	}
	limits, flags := cpuLimits(w.cfg.Root), w.cfg.Flags
	w.mu.Lock()
	w.throttle.observe(now, limits)
	q := quota{cores: w.throttle.limit.cores, throttled: w.throttle.share > 0, stopped: w.throttle.stopped}
	class := quotaClass(q.cores)
	for _, n := range nodes {
		if theirs := flags.PeerQuotaClass(n.ID); theirs > class {
			q.higher++
		} else if theirs == 0 && n.ID != w.cfg.Self {
			q.unknown++
		}
	}
	w.detector.quota = q
	w.mu.Unlock()
	if oldClass, was := flags.QuotaClass.Swap(class), flags.Throttled.Swap(q.throttled); oldClass != class || was != q.throttled {
		flags.Announce(nil)
	}
}

// probeSlowDisk tests a slow disk whenever the node's own writes no longer show that it is slow.
func (w *Watcher) probeSlowDisk(ctx context.Context) {
	for wait.Sleep(ctx, tick.Until(probeInterval)) {
		w.mu.Lock()
		limit, suspect := w.detector.probeLimit, w.detector.suspect
		w.mu.Unlock()
		if limit == 0 || suspect {
			continue
		}
		if fast, err := probeDisk(ctx, w.cfg.Disk, w.cfg.ProbeFile, limit); err != nil {
			w.cfg.Logger.Warn("cannot test whether the disk is still slow", "error", err)
		} else if fast {
			w.mu.Lock()
			w.detector.probeLimit = 0
			w.mu.Unlock()
		}
	}
}

// Throttling describes the CPU quota that throttles this node or has made it slow. It returns nil if there is none.
func (w *Watcher) Throttling() *health.Throttling {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := &w.throttle
	if t.limit.cores == 0 || (t.share == 0 && w.detector.lowQuota == 0) {
		return nil
	}
	return &health.Throttling{Cgroup: t.limit.cgroup, Cores: t.limit.cores, Percent: int(100 * t.share)}
}

// checkSelf completes a sample, and notifies the peers if this node has become slow or has recovered.
func (w *Watcher) checkSelf(now time.Time, nodes int, links map[string]peer.LinkStatus) {
	wasSlow := w.cfg.Flags.Slow.Load()
	sample, bulk := w.sampler.finish(now, w.cfg.Log.Stats(), w.cfg.Meta.WriteTimes())
	if bulk && !wasSlow {
		sample.Network = 0
	}
	var peers []peer.Delays
	for id, l := range links {
		if !w.cfg.Flags.PeerHas(id, nodestate.FlagSlow) {
			peers = append(peers, l.Delays)
		}
	}
	w.mu.Lock()
	w.detector.observe(now, sample, peers, nodes)
	d := w.detector
	w.mu.Unlock()
	w.cfg.Conns.ReportDelays(d.report())
	slow := d.cause != ""
	if slow == wasSlow {
		return
	}
	w.cfg.Flags.Slow.Store(slow)
	w.cfg.Flags.Announce(nil)
	if slow {
		w.cfg.Logger.Warn("this node is much slower than its peers; moving leadership to other nodes",
			"cause", d.cause, "delay", d.delay.Round(time.Millisecond), "recovery_time", d.backoff.delay)
	} else {
		w.cfg.Logger.Info("this node is no longer slow; leadership can return")
	}
}

// Slowness returns the resource that makes this node slow, and its delay. The cause is "" if the node is not slow.
func (w *Watcher) Slowness() (cause string, delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.detector.cause, w.detector.delay
}

// Flapping reports whether a peer is in its backoff period after repeated failures. Such a peer is the last choice for leadership.
func (w *Watcher) Flapping(serverID string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	o := w.peers[serverID]
	return o.counted || o.remaining(time.Now()) > 0
}

// Isolated reports whether this node lacks healthy links to a majority.
func (w *Watcher) Isolated() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.isolated
}

// Outages returns the number of outages in each peer's current series, by name.
func (w *Watcher) Outages() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	byName := make(map[string]int)
	for id, o := range w.peers {
		byName[security.NodeName(id)] += o.series.count // a node that returned with an empty disk has two ServerIDs
	}
	return byName
}

// Collect adds the metrics.
func (w *Watcher) Collect(f *metrics.Families) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range resources {
		f.Gauge("warren_node_slow", "1 while the node avoids leadership because it is much slower than its peers, by cause.",
			gauge.Of(w.detector.cause == r.name), "cause", r.name)
	}
	f.Gauge("warren_cpu_throttled_ratio", "Share of the last 5 seconds in which a cgroup's CPU limit stopped the node.",
		min(w.throttle.stopped.Seconds()/throttleWindow.Seconds(), 1))
	f.Gauge("warren_planned_restart", "1 for 90 seconds after a peer was shut down or drained, and after it returned, otherwise 0.",
		gauge.Of(time.Since(w.planned) < plannedFor))
	byName := make(map[string]time.Duration) // a node that returned with an empty disk has two ServerIDs
	for id, o := range w.peers {
		name := security.NodeName(id)
		byName[name] = max(byName[name], o.remaining(time.Now()))
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		f.Gauge("warren_leadership_backoff_seconds", "Time until this node returns leadership to a peer that has failed repeatedly.", byName[name].Seconds(), "peer", name)
	}
}
