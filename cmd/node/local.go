package node

import (
	"context"
	"os"
	"runtime"
	"runtime/metrics"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/process"
)

// Answer responds to a management query from another node. It implements roster.Local.
func (n *Node) Answer(ctx context.Context, question []byte) []byte {
	return n.management.Answer(ctx, question)
}

// local implements management.Local.
type local struct{ n *Node }

// Connections describes the open connections with a name, or all of them for "".
func (l local) Connections(name string, second int64, r *stats.Ranges) (list []management.Connection) {
	n := l.n
	for _, i := range n.openConnections(name) {
		list = append(list, management.DescribeConnection(n.cfg.Name, &i, second, r))
	}
	return list
}

// Owners describes the open connections with these ids.
func (l local) Owners(ids []string) (list []management.Owner) {
	clients := l.n.broker.Load()
	if clients == nil {
		return nil
	}
	for _, i := range clients.Owners(ids) {
		list = append(list, management.DescribeOwner(&i))
	}
	return list
}

// Channels describes the channels of a connection, or all channels for "".
func (l local) Channels(connection string, second int64, r *stats.Ranges) (list []management.Channel) {
	n := l.n
	clients := n.broker.Load()
	if clients == nil {
		return nil
	}
	for _, i := range clients.Channels(connection) {
		list = append(list, management.DescribeChannel(n.cfg.Name, &i, second, r))
	}
	return list
}

// Sessions lists the sessions of an AMQP 1.0 connection.
func (l local) Sessions(connection string) (list []management.Session) {
	if clients := l.n.broker.Load(); clients != nil {
		for _, i := range clients.Sessions(connection) {
			list = append(list, management.DescribeSession(&i))
		}
	}
	return list
}

// Publishers counts the channels that have published to a queue.
func (l local) Publishers(to queue.ID) int {
	if clients := l.n.broker.Load(); clients != nil {
		return clients.Publishers(to)
	}
	return 0
}

// Consumers describes the consumers of a virtual host, or all consumers for "". It omits direct reply-to consumers,
// whose queues are hidden from operators.
func (l local) Consumers(vhost string) (list []management.Consumer) {
	n := l.n
	clients := n.broker.Load()
	if clients == nil {
		return nil
	}
	open := clients.Consumers()
	n.meta.View(func(t *topology.Topology) {
		for _, i := range open {
			q := t.QueueByID(i.Queue)
			if q == nil || topology.IsReplyQueue(q.Name) || (vhost != "" && vhost != q.VHost) {
				continue
			}
			settings := t.Settings(q)
			list = append(list, management.DescribeConsumer(n.cfg.Name, q, &settings, &i))
		}
	})
	return list
}

// openClients counts the open connections.
func (n *Node) openClients() int {
	if l := n.broker.Load(); l != nil {
		return l.Open()
	}
	return 0
}

// Node describes this node, and returns its statistics in the order of observe.NodeSchema.
func (l local) Node() (management.Node, []uint64) {
	n := l.n
	s := n.alarms.Status()
	clients := n.openClients()
	files, most := process.OpenFiles()
	row := machineRow(s, clients)
	return management.Node{
		Name: n.cfg.Name, Type: "disc", Running: true, Partitions: []string{}, OSPid: strconv.Itoa(os.Getpid()),
		Uptime: time.Since(n.started).Milliseconds(), Processors: processors, RunQueue: int(read(runnable)),
		ProcUsed: runtime.NumGoroutine(), ProcTotal: 1 << 20, FDUsed: files, FDTotal: most, SocketsTotal: most,
		MemUsed: s.MemoryUsed, MemLimit: s.MemoryLimit, MemTotal: s.MemoryTotal, MemWatermark: s.Watermark.String(), MemAlarm: s.Alarms&alarm.Memory != 0,
		DiskFree: s.DiskFree, DiskTotal: s.DiskTotal, DiskFreeLimit: s.DiskFreeLimit, DiskFreeAlarm: s.Alarms&alarm.Disk != 0,
		RatesMode: "basic", Version: n.cfg.Version, DataDir: n.cfg.DataDir, DBDir: n.cfg.DataDir,
		Connections: clients, Listeners: n.listeners(), Contexts: n.contexts(), BeingDrained: n.ineligible.is(maintenance),
		EnabledPlugins: n.plugins.Status().Running, OS: runtime.GOOS, MemStrategy: "rss", ConfigFiles: n.cfg.ConfigFiles, LogFiles: n.logPlaces(),
	}, row
}

// Memory returns a breakdown of the process's memory use.
func (l local) Memory() management.Memory {
	m := management.Memory{
		Node: l.n.cfg.Name, Total: l.n.alarms.Status().MemoryUsed,
		Binary:          read("/memory/classes/heap/objects:bytes"),
		OtherProc:       read("/memory/classes/heap/stacks:bytes") + read("/memory/classes/os-stacks:bytes"),
		AllocatedUnused: read("/memory/classes/heap/unused:bytes") + read("/memory/classes/heap/free:bytes"),
		Allocated:       read("/memory/classes/total:bytes") - read("/memory/classes/heap/released:bytes"),
	}
	m.OtherSystem = m.Allocated - min(m.Allocated, m.Binary+m.OtherProc+m.AllocatedUnused)
	m.ReservedUnallocated = m.Total - min(m.Total, m.Allocated)
	return m
}

const runnable = "/sched/goroutines/runnable:goroutines"

// read returns a Go runtime metric, or 0 if the runtime does not have it.
func read(name string) uint64 {
	s := []metrics.Sample{{Name: name}}
	metrics.Read(s)
	if s[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return s[0].Value.Uint64()
}

// machineRow returns the process's statistics in the order of observe.NodeSchema.
func machineRow(s alarm.Status, clients int) []uint64 {
	files, _ := process.OpenFiles()
	var switches, busy uint64
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err == nil {
		switches = uint64(usage.Nvcsw + usage.Nivcsw)
		busy = uint64(usage.Utime.Nano()+usage.Stime.Nano()) / uint64(time.Millisecond)
	}
	return []uint64{
		s.MemoryUsed, files, uint64(clients), uint64(runtime.NumGoroutine()), s.DiskFree,
		read("/gc/cycles/total:gc-cycles"), read("/gc/heap/frees:bytes"), switches, busy,
	}
}

// processors is how many CPUs the process may use. It is read at the start, because the server lowers
// GOMAXPROCS while its load is low.
var processors = runtime.GOMAXPROCS(0)
