package alarm

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// measureEvery is how often a node measures its memory and disk.
	measureEvery = time.Second
	// fastestFill is the assumed maximum growth rate of memory use, in bytes per second. If the free memory would not last until the next
	// regular measurement at this rate, the node checks sooner, so that the alarm is raised before the process runs out of memory.
	fastestFill = 2 << 30
	// minMemoryCheckInterval is the minimum interval between the extra memory checks.
	minMemoryCheckInterval = 20 * time.Millisecond
	// reportTTL is the lifetime of another node's alarm report. Nodes repeat their reports at least once a second. The TTL exceeds the
	// three seconds of silence after which a link counts as broken, so a report does not expire while the link is up.
	reportTTL = 4 * time.Second
)

// Resources measures a node's memory and disk.
type Resources interface {
	// Memory returns the process's memory usage (according to the kernel) and memory limit.
	Memory() (used, total uint64, err error)
	// DiskFree returns the free space of the node's fullest disk.
	DiskFree() (uint64, error)
}

// Config configures Alarms. Zero limits select the defaults.
type Config struct {
	Self      string // ServerID
	Resources Resources

	Watermark     Limit // memory usage above this limit raises an alarm
	DiskFreeLimit Limit // free disk space below this limit raises an alarm
	// DiskNeeded is the minimum free space for the node to operate. It is a lower bound for DiskFreeLimit, unless DiskFreeLimit is
	// disabled.
	DiskNeeded uint64
	// DiskShortage is an optional callback that says which data the node cannot store for lack of space, or returns "". A shortage raises
	// the disk alarm, whatever the free space and the limit are.
	DiskShortage func() string

	// Tell is called when this node's alarms change, and must not block. Peers drop a report after reportTTL, so Tell must arrange for the
	// alarms to be sent to them repeatedly.
	Tell func(Kind)
	// Locate returns a queue's leader and all nodes that store the queue's messages. A transient queue's leader is its home node. An
	// unknown leader is returned as "".
	Locate func(queue.ID) (leader string, replicas []string, ok bool)
	// MemoryLimit is an optional callback that receives the watermark in bytes. It is called when Run starts and after each change.
	MemoryLimit func(bytes uint64)
	// InFlight is an optional callback that returns the memory of messages in flight. Within limits, that memory raises no alarm.
	InFlight func() uint64
	// MemoryTarget is an optional callback that receives the memory use for the garbage collector to stay below: the watermark plus an
	// allowance for InFlight. It is called after each change, and must not call Alarms.
	MemoryTarget func(bytes uint64)
	// ClusterAlarm is an optional callback that returns a reason to block all publishers, or "". Every node computes it by itself, so it is
	// not sent to the peers.
	ClusterAlarm func() string
	// QueueAlarm is like ClusterAlarm for the publishers of some queues.
	QueueAlarm func() map[queue.ID]string
	Logger     *slog.Logger
}

// Status holds a node's latest measurements and its limits.
type Status struct {
	MemoryUsed, MemoryTotal, MemoryLimit uint64
	DiskFree, DiskTotal, DiskFreeLimit   uint64
	Watermark, DiskLimit                 Limit // as configured
	Alarms                               Kind
}

// Alarms is this node's view of the resource alarms of all nodes.
type Alarms struct {
	cfg Config
	// alarmed is nil while no node has an alarm. Every publish checks it.
	alarmed   atomic.Pointer[alarmedNodes]
	measure   chan struct{}     // signals that a limit has changed
	allowance inFlightAllowance // used only by Run

	mu     sync.Mutex
	status Status
	failed map[string]string // the error for each resource that could not be measured
	others map[string]report

	clusterAlarm string // the latest result of Config.ClusterAlarm
	queueAlarm   map[queue.ID]string
}

// report is the alarms that another node last reported.
type report struct {
	kind Kind
	at   time.Time
}

// alarmedNodes holds the alarms of each node that has any. Nodes without an alarm have no entry.
type alarmedNodes struct {
	nodes   map[string]Kind
	cluster string // the reason that blocks all publishers, if any
	queues  map[queue.ID]string
	changed chan struct{} // closed when this set is replaced, which happens within a second
}

// New returns an Alarms. Measuring starts with Run.
func New(cfg Config) (*Alarms, error) {
	if cfg.Self == "" || cfg.Resources == nil || cfg.Locate == nil {
		return nil, errors.New("alarm: Self, Resources and Locate are required")
	}
	defaults.Set(&cfg.Watermark, DefaultWatermark)
	defaults.Set(&cfg.DiskFreeLimit, DefaultDiskFreeLimit)
	defaults.Set(&cfg.Tell, func(Kind) {})
	defaults.Set(&cfg.MemoryLimit, func(uint64) {})
	defaults.Set(&cfg.MemoryTarget, func(uint64) {})
	defaults.Set(&cfg.DiskShortage, func() string { return "" })
	defaults.Set(&cfg.ClusterAlarm, func() string { return "" })
	defaults.Set(&cfg.QueueAlarm, func() map[queue.ID]string { return nil })
	defaults.Set(&cfg.InFlight, func() uint64 { return 0 })
	defaults.Set(&cfg.Logger, slog.Default())
	return &Alarms{
		cfg:       cfg,
		allowance: inFlightAllowance{measure: cfg.InFlight, setTarget: cfg.MemoryTarget},
		measure:   make(chan struct{}, 1),
		status:    Status{Watermark: cfg.Watermark, DiskLimit: cfg.DiskFreeLimit},
		failed:    make(map[string]string),
		others:    make(map[string]report),
	}, nil
}

// Run measures until ctx ends.
func (a *Alarms) Run(ctx context.Context) error {
	for {
		a.setClusterAlarm(a.cfg.ClusterAlarm(), a.cfg.QueueAlarm())
		a.poll()
		if !a.awaitPoll(ctx, tick.Next(measureEvery)) {
			return nil
		}
	}
}

// awaitPoll returns when the next poll is due or memory use has passed the watermark. It returns false when ctx
// ends.
func (a *Alarms) awaitPoll(ctx context.Context, due <-chan time.Time) bool {
	s := a.Status()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-due:
			return true
		case <-a.measure:
			return true
		case <-nextMemoryCheck(s):
		}
		threshold := a.allowance.update(s)
		var err error
		if s.MemoryUsed, _, err = a.cfg.Resources.Memory(); err == nil && s.MemoryUsed > threshold {
			return true
		}
	}
}

// nextMemoryCheck returns a timer channel that fires before memory could fill up. If the next regular poll is early enough, or the memory
// alarm is already set, the channel never fires.
func nextMemoryCheck(s Status) <-chan time.Time {
	free := s.MemoryTotal - min(s.MemoryUsed, s.MemoryTotal)
	if s.MemoryTotal == 0 || s.Alarms&Memory != 0 || free >= fastestFill {
		return nil
	}
	return time.After(max(time.Duration(free)*time.Second/fastestFill, minMemoryCheckInterval))
}

// poll measures the resources once and drops expired reports. It also wakes blocked publishers, because their queue may have a new leader
// on a node without an alarm.
func (a *Alarms) poll() {
	used, total, memoryErr := a.cfg.Resources.Memory()
	size := diskTotal(a.cfg.Resources)
	free, diskErr := a.cfg.Resources.DiskFree()
	shortage := a.cfg.DiskShortage()
	a.logMeasureError("memory", memoryErr)
	a.logMeasureError("free disk", diskErr)

	a.mu.Lock()
	before := a.status
	s := &a.status
	s.MemoryUsed, s.MemoryTotal, s.DiskFree, s.DiskTotal = used, total, free, size
	s.MemoryLimit, s.DiskFreeLimit = s.Watermark.Of(total), s.DiskLimit.Of(total)
	if s.DiskFreeLimit > 0 {
		s.DiskFreeLimit = max(s.DiskFreeLimit, a.cfg.DiskNeeded)
	}
	s.Alarms = None
	if memoryErr == nil {
		threshold := a.allowance.update(*s)
		if used > threshold {
			s.Alarms |= Memory
		}
	}
	if (diskErr == nil && free < s.DiskFreeLimit) || shortage != "" {
		s.Alarms |= Disk
	}
	for id, w := range a.others {
		if time.Since(w.at) >= reportTTL {
			delete(a.others, id)
			a.cfg.Logger.Info("cleared the resource alarms of a node that stopped reporting", "node", id, "alarms", w.kind.String())
		}
	}
	now := *s
	a.publish(true)
	a.mu.Unlock()

	if memoryErr == nil && now.MemoryLimit != before.MemoryLimit {
		a.cfg.MemoryLimit(now.MemoryLimit)
	}
	if now.Alarms != before.Alarms {
		a.announce(now, before.Alarms, shortage)
	}
}

// setClusterAlarm records the reasons to block all publishers, and those of single queues. They take effect with the next poll.
func (a *Alarms) setClusterAlarm(reason string, queues map[queue.ID]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case reason == a.clusterAlarm:
	case reason != "":
		a.cfg.Logger.Warn("cluster alarm set; blocking all publishers", "reason", reason)
	default:
		a.cfg.Logger.Warn("cluster alarm cleared", "reason", a.clusterAlarm)
	}
	a.clusterAlarm, a.queueAlarm = reason, queues
}

// announce logs a change of alarms and notifies the other nodes.
func (a *Alarms) announce(s Status, before Kind, shortage string) {
	for _, k := range []Kind{Memory, Disk} {
		switch {
		case s.Alarms&k != 0 && before&k == 0:
			attrs := []any{"resource", k.String(),
				"memory_used", s.MemoryUsed, "memory_limit", s.MemoryLimit, "disk_free", s.DiskFree, "disk_free_limit", s.DiskFreeLimit}
			if k == Disk && shortage != "" {
				attrs = append(attrs, "reason", shortage)
			}
			a.cfg.Logger.Warn("resource alarm set; blocking publishers to queues led by this node", attrs...)
		case s.Alarms&k == 0 && before&k != 0:
			a.cfg.Logger.Warn("resource alarm cleared", "resource", k.String())
		}
	}
	a.cfg.Tell(s.Alarms)
}

// logMeasureError logs a warning when measurements of a resource start to fail. As in RabbitMQ, such a failure raises no alarm.
func (a *Alarms) logMeasureError(what string, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if text != "" && a.failed[what] == "" {
		a.cfg.Logger.Warn("cannot measure a resource; its alarm is disabled until measuring succeeds", "resource", what, "error", err)
	}
	a.failed[what] = text
}

// publish updates the set of nodes with alarms. If renew is true, blocked publishers are woken even when the set is unchanged. The caller
// holds a.mu.
func (a *Alarms) publish(renew bool) {
	nodes := make(map[string]Kind, len(a.others)+1)
	for id, w := range a.others {
		nodes[id] = w.kind
	}
	if a.status.Alarms != None {
		nodes[a.cfg.Self] = a.status.Alarms
	}
	before := a.alarmed.Load()
	if before != nil && !renew && maps.Equal(before.nodes, nodes) {
		return
	}
	var now *alarmedNodes
	if len(nodes) > 0 || a.clusterAlarm != "" || len(a.queueAlarm) > 0 {
		now = &alarmedNodes{nodes: nodes, cluster: a.clusterAlarm, queues: a.queueAlarm, changed: make(chan struct{})}
	}
	a.alarmed.Store(now)
	if before != nil {
		close(before.changed)
	}
}

// SetPeerAlarms records the alarms that another node reports.
func (a *Alarms) SetPeerAlarms(serverID string, k Kind) {
	a.mu.Lock()
	defer a.mu.Unlock()
	old, known := a.others[serverID]
	if k == None {
		delete(a.others, serverID)
	} else {
		a.others[serverID] = report{k, time.Now()}
	}
	if k != old.kind {
		a.cfg.Logger.Info("resource alarms changed on another node", "node", serverID, "alarms", k.String(), "previous_alarms", old.kind.String())
	}
	if known || k != None {
		a.publish(false)
	}
}

// ClearPeerAlarms clears the alarms of a node whose process has exited.
func (a *Alarms) ClearPeerAlarms(serverID string) { a.SetPeerAlarms(serverID, None) }

// SetWatermark changes the memory watermark of this node until it restarts.
func (a *Alarms) SetWatermark(l Limit) { a.set(func(s *Status) { s.Watermark = l }) }

// SetDiskFreeLimit changes this node's free disk space limit until it restarts.
func (a *Alarms) SetDiskFreeLimit(l Limit) { a.set(func(s *Status) { s.DiskLimit = l }) }

func (a *Alarms) set(change func(*Status)) {
	a.mu.Lock()
	change(&a.status)
	a.mu.Unlock()
	wait.Signal(a.measure)
}

// Measure makes the node measure its resources now, instead of at the next interval. It does not block.
func (a *Alarms) Measure() { wait.Signal(a.measure) }

// LowDisk reports whether this node has a disk alarm.
func (a *Alarms) LowDisk() bool { return a.PeerAlarms(a.cfg.Self)&Disk != 0 }

// Status returns this node's latest measurements.
func (a *Alarms) Status() Status {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.status
}

// PeerAlarms returns the last known alarms of the given node.
func (a *Alarms) PeerAlarms(serverID string) Kind {
	if s := a.alarmed.Load(); s != nil {
		return s.nodes[serverID]
	}
	return None
}

// Nodes returns each node's alarms, keyed by ServerID. It omits nodes without an alarm.
func (a *Alarms) Nodes() map[string]Kind {
	if s := a.alarmed.Load(); s != nil {
		return maps.Clone(s.nodes)
	}
	return map[string]Kind{}
}

// Blocked reports whether a publish to the given queues must wait, and gives the reason. The caller should check again when the returned
// channel is closed. That happens at least once a second, since a publish is also unblocked if its queue moves to a node without an alarm.
// If no node has an alarm, Blocked costs one atomic load.
func (a *Alarms) Blocked(to []queue.ID) (reason string, changed <-chan struct{}, blocked bool) {
	s := a.alarmed.Load()
	if s == nil {
		return "", nil, false
	}
	var why Kind
	for _, id := range to {
		reason = cmp.Or(reason, s.queues[id])
		if leader, replicas, ok := a.cfg.Locate(id); ok {
			why |= s.blocks(leader, replicas)
		}
	}
	switch {
	case why != None:
		return why.Reason(), s.changed, true
	case s.cluster != "" && len(to) > 0:
		return s.cluster, s.changed, true
	case reason != "":
		return reason, s.changed, true
	}
	return "", nil, false
}

// BlockedOn is like Blocked, for a queue group with the given leader and replicas.
func (a *Alarms) BlockedOn(leader string, replicas []string) (reason string, changed <-chan struct{}, blocked bool) {
	if s := a.alarmed.Load(); s != nil {
		if why := s.blocks(leader, replicas); why != None {
			return why.Reason(), s.changed, true
		}
	}
	return "", nil, false
}

// blocks returns the alarms that block publishes to a queue. Alarms on the leader always count, because the leader holds the messages in
// memory. Alarms on other replicas count only if a majority of all replicas have an alarm.
func (s *alarmedNodes) blocks(leader string, replicas []string) Kind {
	why := s.nodes[leader]
	lacking, kinds := 0, None
	for _, id := range replicas {
		if k := s.nodes[id]; k != None {
			lacking++
			kinds |= k
		}
	}
	if 2*lacking > len(replicas) {
		why |= kinds
	}
	return why
}
