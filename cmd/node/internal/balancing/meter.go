package balancing

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node/internal/balancing/plan"
	"github.com/warrenmq/warren/internal/nodepb"
)

const (
	// reportedQueues limits the queues in the report of one group.
	reportedQueues = 64
	measureTimeout = 2 * time.Second
)

// Load is a group's load between two measurements.
type Load struct {
	Leader string             // ServerID
	Busy   float64            // from 0 to 1
	Shares map[uint64]float64 // by queue ID, the busiest queues' shares of the messages; empty for a quiet group

	Burdens    map[uint64]string // see plan.Burdens
	Backlogged float64           // the share of the time in which the group had 1 MiB of uncommitted entries
	Delayed    []uint64          // see plan.Delayed
}

// Meter measures the groups that this node leads. It works only when it is asked, and visits a group's queues only if the group is not quiet.
type Meter struct {
	nodepb.UnimplementedGroupLoadsServer

	Self    string
	Engines func() map[uint64]*leader.Engine
	Replica func(group uint64) (*group.Group, bool)
	Others  func() []string
	Conn    func(serverID string) (*grpc.ClientConn, error)
	// MessageCost, if set, replaces the measured time with this much for each publish and delivery. Work takes no time in a simulation.
	MessageCost time.Duration
	Logger      *slog.Logger

	mu   sync.Mutex
	last map[uint64]reading
}

// reading holds the counters of a group.
type reading struct {
	engine                        *leader.Engine
	at                            time.Time
	applying, serving, backlogged time.Duration
	messages, added               map[uint64]float64 // by queue ID; nil if the group was quiet
}

// Register adds the service by which other nodes ask this one.
func (m *Meter) Register(s grpc.ServiceRegistrar) { nodepb.RegisterGroupLoadsServer(s, m) }

// read returns the time counters of the groups that this node leads.
func (m *Meter) read() map[uint64]reading {
	all := make(map[uint64]reading)
	for id, engine := range m.Engines() {
		if replica, hosted := m.Replica(id); hosted && id != cluster.TransientGroup {
			all[id] = reading{engine: engine, at: time.Now(), applying: replica.ApplyTime(), serving: engine.BusyTime(), backlogged: replica.Stats().Backlogged}
		}
	}
	return all
}

// AddMetrics adds the time counters to a scrape.
func (m *Meter) AddMetrics(f *metrics.Families) {
	const help = "Time that one of the queue group's two goroutines, apply or deliver, has spent working. " +
		"A rate near 1 means that the group is saturated. Reported by the leader."
	all := m.read()
	for _, id := range slices.Sorted(maps.Keys(all)) {
		label := strconv.FormatUint(id, 10)
		f.Seconds("warren_group_busy_seconds_total", help, all[id].applying.Seconds(), "group", label, "stage", "apply")
		f.Seconds("warren_group_busy_seconds_total", help, all[id].serving.Seconds(), "group", label, "stage", "deliver")
	}
}

// Measure implements the service.
func (m *Meter) Measure(ctx context.Context, _ *nodepb.GroupLoadsRequest) (*nodepb.GroupLoadsReply, error) {
	m.mu.Lock()
	last := m.last
	m.mu.Unlock()
	reply, all := new(nodepb.GroupLoadsReply), m.read()
	for id, now := range all {
		before := last[id]
		elapsed := now.at.Sub(before.at).Seconds()
		if before.engine != now.engine || elapsed <= 0 {
			continue
		}
		report := &nodepb.GroupLoadReport{Group: id, Busy: max(now.applying-before.applying, now.serving-before.serving).Seconds() / elapsed}
		report.Backlogged = (now.backlogged - before.backlogged).Seconds() / elapsed
		if max(report.Busy, report.Backlogged) >= plan.Quiet || m.MessageCost > 0 {
			var err error
			if now.messages, err = byQueue(ctx, now.engine, messages); err == nil && report.Backlogged >= plan.Quiet {
				report.Delayed, err = now.delayed(ctx, before)
			}
			if err != nil {
				m.Logger.Debug("cannot measure the queues of a group", "group", id, "error", err)
				continue
			}
			var total float64
			if report.Shares, total = shares(before.messages, now.messages); m.MessageCost > 0 {
				report.Busy = total * m.MessageCost.Seconds() / elapsed
			}
			all[id] = now
		}
		report.Burdens = plan.Burdens(id, m.sizes(ctx, id, now.engine))
		reply.Groups = append(reply.Groups, report)
	}
	m.mu.Lock()
	m.last = all
	m.mu.Unlock()
	return reply, nil
}

// delayed completes the reading of a group with a backlog of entries, and returns the queues that only wait behind it.
func (r *reading) delayed(ctx context.Context, before reading) ([]uint64, error) {
	const scheduledBytes = 64 << 10 // a high guess, because the statistics lack the sizes of scheduled messages
	stored, err := byQueue(ctx, r.engine, func(f *leader.Figures) float64 { return float64(f.Bytes + f.DeadBytes + f.Scheduled*scheduledBytes) })
	if err == nil {
		r.added, err = byQueue(ctx, r.engine, func(f *leader.Figures) float64 { return float64(f.AddedBytes) })
	}
	if err != nil || before.added == nil {
		return nil, err
	}
	traffic := make(map[uint64]plan.Traffic)
	for _, ids := range []map[uint64]float64{before.messages, r.added} {
		for id := range ids {
			traffic[id] = plan.Traffic{Messages: r.messages[id] - before.messages[id], Added: r.added[id] - before.added[id], Stored: stored[id]}
		}
	}
	delayed := plan.Delayed(traffic)
	return delayed[:min(len(delayed), reportedQueues)], nil
}

// sizes returns the bytes of a group's queues, unless none can have a large backlog.
func (m *Meter) sizes(ctx context.Context, id uint64, e *leader.Engine) map[uint64]float64 {
	var total queue.Totals
	if replica, hosted := m.Replica(id); hosted {
		replica.Locked(func(s *queue.State) { total = s.Totals() })
	}
	if total.Bytes < plan.LargeBacklog {
		return nil
	}
	sizes, err := byQueue(ctx, e, func(f *leader.Figures) float64 { return float64(f.Bytes - min(f.RemoteBytes, f.Bytes)) })
	if err != nil {
		m.Logger.Debug("cannot measure the backlogs of a group", "group", id, "error", err)
	}
	return sizes
}

func messages(f *leader.Figures) float64 { return float64(f.Published + f.Events.DeliverGet()) }

func byQueue(ctx context.Context, e *leader.Engine, metric func(*leader.Figures) float64) (map[uint64]float64, error) {
	values, err := e.Values(ctx, false, metric)
	counts := make(map[uint64]float64, len(values))
	for _, v := range values {
		counts[uint64(v.Queue)] = v.Value
	}
	return counts, err
}

// shares returns the busiest queues' shares of the messages between two counts. It leaves out a queue that the first count lacks, because a
// queue brings its counter along when it moves.
func shares(before, now map[uint64]float64) (busiest map[uint64]float64, total float64) {
	var active []uint64
	added := func(id uint64) float64 { return now[id] - before[id] }
	for id := range before {
		if added(id) > 0 {
			active, total = append(active, id), total+added(id)
		}
	}
	slices.SortFunc(active, func(a, b uint64) int { return cmp.Or(cmp.Compare(added(b), added(a)), cmp.Compare(a, b)) })
	busiest = make(map[uint64]float64)
	for _, id := range active[:min(len(active), reportedQueues)] {
		busiest[id] = added(id) / total
	}
	return busiest, total
}

// Collect measures all nodes. It omits the groups of a node that does not respond, and those whose leader has changed since the last call.
func (m *Meter) Collect(ctx context.Context) map[uint64]Load {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	nodes := append(m.Others(), m.Self)
	replies := make([]*nodepb.GroupLoadsReply, len(nodes))
	var asking sync.WaitGroup
	for i, id := range nodes {
		asking.Go(func() {
			var err error
			if replies[i], err = m.ask(ctx, id); err != nil {
				m.Logger.Debug("node did not report its load", "node", id, "error", err)
			}
		})
	}
	asking.Wait()
	loads := make(map[uint64]Load)
	for i, reply := range replies {
		for _, g := range reply.GetGroups() {
			loads[g.GetGroup()] = Load{nodes[i], g.GetBusy(), g.GetShares(), g.GetBurdens(), g.GetBacklogged(), g.GetDelayed()}
		}
	}
	return loads
}

func (m *Meter) ask(ctx context.Context, serverID string) (*nodepb.GroupLoadsReply, error) {
	if serverID == m.Self {
		return m.Measure(ctx, nil)
	}
	conn, err := m.Conn(serverID)
	if err != nil {
		return nil, err
	}
	return nodepb.NewGroupLoadsClient(conn).Measure(ctx, &nodepb.GroupLoadsRequest{})
}
