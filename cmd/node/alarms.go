package node

import (
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/membership"
)

// assembleAlarms creates the memory and disk monitor. Its alarms reach the other nodes with the connection heartbeats.
func (n *Node) assembleAlarms() (err error) {
	if m, ok := n.resources().(*alarm.Machine); ok {
		if err := m.CheckProc(); err != nil {
			n.logger.Warn("/proc is not readable, so memory use is estimated and cgroup limits are unknown; mount /proc or set --memory", "error", err)
		}
	}
	n.alarms, err = alarm.New(alarm.Config{
		Self: n.self.Node, Resources: n.resources(),
		Watermark: n.cfg.Watermark, DiskFreeLimit: n.cfg.DiskFreeLimit, DiskNeeded: uint64(n.log.NeedsFor(int64(n.cfg.MaxMessageBytes))), MemoryLimit: n.cfg.MemoryLimit,
		Tell: n.announceAlarms, Locate: n.storedAt, Logger: n.logger,
	})
	return err
}

// assumedMemory sizes the buffers of a node that cannot measure its memory.
const assumedMemory = 4 << 30

// usableMemory is how much memory the node may use. The alarms log a warning if it cannot be measured.
func (n *Node) usableMemory() uint64 {
	if _, total, err := n.resources().Memory(); err == nil {
		return total
	}
	return assumedMemory
}

// partialMessageLimits returns the memory limits for partially received messages and open transactions, per connection and
// in total. RabbitMQ has no such limit, so the defaults must be high enough for applications that publish on many channels
// at once.
func (n *Node) partialMessageLimits() (one, all uint64) {
	total := n.usableMemory()
	if one = n.cfg.UnfinishedBytes; one == 0 {
		one = max(min(total/32, 256<<20), 4*n.cfg.MaxMessageBytes)
	}
	if all = n.cfg.UnfinishedTotal; all == 0 {
		all = total / 4
	}
	one = max(one, n.cfg.MaxMessageBytes)
	return one, max(all, one)
}

// announceAlarms sends this node's alarms to its peers. During a disk alarm, the node leads no group that another node can
// lead, so publishing continues while a majority has free space.
func (n *Node) announceAlarms(k alarm.Kind) {
	told := uint32(k)
	if n.ineligible.is(shuttingDown) {
		told |= flagShuttingDown
	}
	n.announce(&told)
	n.reportAlarms(k)
	n.setIneligible(diskAlarm, k&alarm.Disk != 0)
}

// onPeerAlarms records a peer's alarms, and whether the peer is shutting down.
func (n *Node) onPeerAlarms(serverID string, alarms uint32) {
	n.shutdowns.note(serverID, alarms&flagShuttingDown != 0)
	n.disk.peers.Store(serverID, alarms)
	n.alarms.Heard(serverID, alarm.Kind(alarms))
}

// linkTo connects to every member that joins, so that all nodes receive each other's alarms.
func (n *Node) linkTo(e membership.Event) {
	if e.Kind != membership.Joined {
		return
	}
	for _, id := range n.meta.Forgotten() { // a new member is often a forgotten node with a new disk
		n.conns.Forget(id)
	}
	if _, err := n.conns.Conn(e.Member.ID); err != nil {
		n.logger.Debug("cannot connect to cluster member", "node", e.Member.ID, "error", err)
	}
}

// storedAt returns the presumed leader of a queue and the nodes that store its messages.
func (n *Node) storedAt(id queue.ID) (leader string, replicas []string, ok bool) {
	var group uint64
	n.meta.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			group, leader, ok = q.Group, q.Home, true
		}
	})
	if !ok || group == cluster.TransientGroup {
		return leader, nil, ok
	}
	g, _ := n.meta.Group(group)
	return n.leaderOf(group), g.Replicas, true
}

// leaderOf returns the presumed leader of a group. Without a local replica it assumes the preferred leader, which is
// almost always right, unless that node is known to be ineligible.
func (n *Node) leaderOf(group uint64) string {
	if id, hosted := n.leaderHere(group); hosted {
		return id
	}
	return n.wanted(group)
}

// resources returns the source of memory and disk measurements. Config.MemoryTotal overrides the measured total.
func (n *Node) resources() alarm.Resources {
	r := n.cfg.World.Resources(n.cfg.DataDir, n.path("log"), n.path(spillDirectory))
	if m, ok := r.(*alarm.Machine); ok {
		m.Total = n.cfg.MemoryTotal
	}
	return r
}
