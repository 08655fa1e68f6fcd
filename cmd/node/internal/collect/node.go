// Package collect converts the statistics of cluster components to Prometheus metrics.
package collect

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/clients"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/cmd/process"
	"github.com/warrenmq/warren/internal/xslices"
)

// Node collects the metrics of a node and of the queues that it leads.
type Node struct {
	Name     string
	Started  time.Time
	View     *view.View
	Meta     *meta.Meta
	Log      *log.Log
	Alarms   *alarm.Alarms
	Engines  *cluster.Engines
	Recorder *observe.Recorder
	Clients  *clients.Clients
}

// Totals returns the node's metrics. Its cost does not depend on the number of queues.
func (n *Node) Totals() metrics.Node {
	s, l := n.Alarms.Status(), n.Log.Stats()
	f := metrics.Node{
		Started: n.Started, MemoryUsed: s.MemoryUsed, MemoryLimit: s.MemoryLimit, DiskFree: s.DiskFree, DiskFreeLimit: s.DiskFreeLimit,
		MemoryAlarm: s.Alarms&alarm.Memory != 0, DiskAlarm: s.Alarms&alarm.Disk != 0, LogBytes: l.Bytes, LogSyncs: l.Syncs,
	}
	f.OpenFiles, f.MaxFiles = process.OpenFiles()
	if l := n.Clients.Broker.Load(); l != nil {
		f.Connections, f.Channels = l.Open(), l.OpenChannels()
	}
	alive := make(map[string]bool)
	for _, m := range n.View.Members() {
		if m.Name != n.Name && !alive[m.Name] && n.View.Alive(m.ID) {
			alive[m.Name] = true
			f.Peers = append(f.Peers, m.Name)
		}
	}
	f.Unreachable = xslices.Count(n.View.Names(), func(name string) bool { return !alive[name] && name != n.Name })
	t := n.Engines.Totals()
	f.Queues = metrics.Queues{Ready: t.Ready, Unacked: t.Unacked, Bytes: t.Bytes, DeadLetters: t.DeadLetters, Scheduled: t.Scheduled, Oldest: t.Oldest}
	led := n.Engines.Led()
	n.Meta.View(func(t *topology.Topology) {
		f.Queues.Count = t.CountAt(n.View.Self().Node)
		for _, group := range led {
			f.Queues.Count += t.CountIn(group)
		}
		f.Queues.Paused = xslices.Count(t.PausedQueues(), func(q *topology.Queue) bool {
			return q.Home == n.View.Self().Node || slices.Contains(led, q.Group)
		})
	})
	return f
}

// Queues returns the metrics of the queues led by this node. It omits hidden queues and reply queues.
func (n *Node) Queues(ctx context.Context) (list []metrics.Queue) {
	byID := n.Engines.Figures(ctx)
	Moves{n.Meta, n.Engines}.addHeld(ctx, byID)
	capacities := make(map[queue.ID]float64)
	for _, c := range n.Recorder.Capacities(ctx) {
		capacities[c.Queue] = c.Value
	}
	add := func(queues []*topology.Queue) {
		for _, q := range queues {
			if q.Hidden() || topology.IsReplyQueue(q.Name) {
				continue
			}
			f, known := byID[q.ID]
			if !known && q.Move().Number > 0 {
				continue // the queue is between two groups, and must not look empty
			}
			one := metrics.Queue{
				ID: q.ID, VHost: q.VHost, Name: q.Name, Type: stats.TypeOf(q.Type()),
				Ready: f.Ready, Unacked: f.Unacked, Bytes: f.Bytes, OutBytes: f.OutBytes, Consumers: f.Consumers,
				Capacity: capacities[q.ID], Memory: f.Memory(), InMemory: q.Group == 0, Paused: q.Paused,
				Published: f.Published, Events: f.Events, Unread: f.Unread, Scheduled: f.Scheduled, Ledger: f.Ledger, Jobs: f.Jobs,
			}
			one.Grouped, one.KeysOwned, one.KeyWaiting = f.GroupKey != "", f.KeysOwned, f.KeyWaiting
			one.Duplicates, one.WindowIDs = f.Duplicates, f.DeduplicationIDs
			if f.RemoteKnown {
				one.RemoteBytes = new(f.RemoteBytes)
			}
			if one.InMemory {
				resident := f.Resident().Bytes
				one.Memory += resident
				one.Spilled, one.SpilledBytes = f.Spilled, f.Bytes-resident
			}
			if !q.Stream() { // a stream keeps messages after they are read, so its oldest message says nothing about backlog
				one.Oldest = f.Oldest()
			}
			list = append(list, one)
		}
	}
	led := n.Engines.Led()
	n.Meta.View(func(t *topology.Topology) {
		count := t.CountAt(n.View.Self().Node)
		for _, group := range led {
			count += t.CountIn(group)
		}
		list = make([]metrics.Queue, 0, count)
		add(t.QueuesAt(n.View.Self().Node))
		for _, group := range led {
			add(t.QueuesIn(group))
		}
	})
	return list
}

// ForgetCounters drops the counters of deleted exchanges and virtual hosts.
func ForgetCounters(s *stats.Node, changes []topology.Change) {
	for _, c := range changes {
		switch c.Kind {
		case topology.VHostRemoved:
			s.VHosts.Forget(c.VHost)
			s.Refusals.Forget(c.VHost)
		case topology.VHostAdded: // the clients of an earlier virtual host of this name may have been refused after its removal
			s.Refusals.Forget(c.VHost)
		case topology.ExchangeRemoved:
			s.Exchanges.Forget(stats.ExchangeName{VHost: c.Exchange.VHost, Name: c.Exchange.Name})
		}
	}
}
