package metrics

import (
	rtm "runtime/metrics"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/stats"
)

// Identity identifies a node and its cluster.
type Identity struct {
	Node, Cluster, ClusterID string
	Version                  string // Warren's version
	RabbitMQVersion          string // the RabbitMQ version reported to clients
}

// Node is a node's own state at one moment.
type Node struct {
	Started                 time.Time
	OpenFiles, MaxFiles     uint64
	MemoryUsed, MemoryLimit uint64
	DiskFree, DiskFreeLimit uint64
	MemoryAlarm, DiskAlarm  bool
	Connections, Channels   int
	Queues                  Queues
	Unreachable             int      // cluster nodes that are down or unreachable
	Peers                   []string // names of the other running nodes
	LogBytes, LogSyncs      uint64   // bytes written to the log, and disk syncs
}

// Queues holds totals over the queues led by a node.
type Queues struct {
	Count          int
	Paused         int
	Ready, Unacked uint64
	Bytes          uint64    // total message size
	DeadLetters    uint64    // pending dead letters
	Scheduled      uint64    // not due yet
	Oldest         time.Time // publish time of the oldest message, excluding streams; zero if none
}

// age returns the seconds since at, or 0 for the zero time.
func age(at time.Time) float64 {
	if at.IsZero() {
		return 0
	}
	return max(0, time.Since(at).Seconds())
}

func flag(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// identity adds the info metrics that identify the node and its cluster. Every panel in RabbitMQ's dashboards joins on them.
func (f *Families) identity(i Identity, endpoint string) {
	f.Gauge("rabbitmq_identity_info", "Node and cluster identity, in the labels. The value is always 1.", 1,
		"rabbitmq_node", i.Node, "rabbitmq_cluster", i.Cluster, "rabbitmq_cluster_permanent_id", i.ClusterID, "rabbitmq_endpoint", endpoint)
	f.Gauge("rabbitmq_build_info", "Warren version and compatible RabbitMQ version, in the labels. The value is always 1.", 1,
		"rabbitmq_version", i.RabbitMQVersion, "prometheus_plugin_version", i.RabbitMQVersion, "prometheus_client_version", "n/a",
		"erlang_version", "n/a", "product_name", "Warren", "product_version", i.Version)
}

// usage adds the node's resource usage.
func (f *Families) usage(n *Node) {
	f.Gauge("rabbitmq_process_open_fds", "Open file descriptors.", float64(n.OpenFiles))
	f.Gauge("rabbitmq_process_resident_memory_bytes", "Memory in use. This value is compared with the memory alarm threshold.", float64(n.MemoryUsed))
	f.Gauge("rabbitmq_disk_space_available_bytes", "Free space on the file system of the data directory.", float64(n.DiskFree))
}

// limits adds the node's resource limits and uptime.
func (f *Families) limits(n *Node) {
	f.Gauge("rabbitmq_process_max_fds", "Limit on open file descriptors.", float64(n.MaxFiles))
	f.Gauge("rabbitmq_resident_memory_limit_bytes", "Memory alarm threshold. Publishers are blocked when memory use exceeds it.", float64(n.MemoryLimit))
	f.Gauge("rabbitmq_disk_space_available_limit_bytes",
		"Disk alarm threshold. Publishers are blocked when free disk space falls below it, or earlier on a node with tiered streams.", float64(n.DiskFreeLimit))
	f.Gauge("rabbitmq_erlang_uptime_seconds", "Node uptime.", time.Since(n.Started).Seconds())
}

// disk adds the log's write counters.
func (f *Families) disk(n *Node) {
	f.Counter("rabbitmq_io_write_bytes_total", "Bytes written to the Raft log.", n.LogBytes)
	f.Counter("rabbitmq_io_sync_ops_total", "Writes to the Raft log that were synced to disk.", n.LogSyncs)
}

// state adds the node's resource alarms and peer reachability.
func (f *Families) state(n *Node) {
	f.Gauge("rabbitmq_alarms_memory_used_watermark", "1 if the memory alarm is in effect, otherwise 0.", flag(n.MemoryAlarm))
	f.Gauge("rabbitmq_alarms_free_disk_space_watermark", "1 if the disk alarm is in effect, otherwise 0.", flag(n.DiskAlarm))
	f.Gauge("rabbitmq_alarms_file_descriptor_limit", "1 if the file descriptor limit is reached, otherwise 0.", flag(n.MaxFiles > 0 && n.OpenFiles >= n.MaxFiles))
	f.Gauge("rabbitmq_unreachable_cluster_peers_count", "Cluster nodes that are down or unreachable from this node.", float64(n.Unreachable))
	for _, peer := range n.Peers {
		f.Gauge("erlang_vm_dist_node_state", "3 (up) for each peer that this node can reach.", 3, "peer", peer)
	}
}

// totals adds the node's object counts.
func (f *Families) totals(n *Node, s *stats.Node) {
	f.Gauge("rabbitmq_connections", "Open connections.", float64(n.Connections))
	f.Gauge("warren_connections_blocked", "Connections that are blocked because a queue that they publish to is affected by a memory or disk alarm.",
		float64(s.Blocked.Load()))
	for cause := stats.WaitAlarm; cause <= stats.WaitMemory; cause++ {
		waits := s.WaitsFor(cause)
		f.Gauge("warren_publishers_waiting", "Connections in the blocked or flow state, by cause.", float64(waits.Connections.Load()), "cause", cause.String())
		f.Seconds("warren_publisher_wait_seconds_total", "Time that publishing connections have waited, by cause.",
			time.Duration(waits.Nanoseconds.Load()).Seconds(), "cause", cause.String())
	}
	f.Gauge("rabbitmq_channels", "Open channels.", float64(n.Channels))
	f.Gauge("rabbitmq_consumers", "Consumers connected to this node.", float64(s.TotalConsumers()))
	f.Gauge("rabbitmq_queues", "Queues that this node leads.", float64(n.Queues.Count))
	f.Gauge("warren_queues_paused", "Paused queues that this node leads.", float64(n.Queues.Paused))
}

// churn adds the churn counters for connections, channels and queues.
func (f *Families) churn(s *stats.Node) {
	for c, name := range map[stats.Churn]string{
		stats.ConnectionCreated: "connections_opened", stats.ConnectionClosed: "connections_closed",
		stats.ChannelCreated: "channels_opened", stats.ChannelClosed: "channels_closed",
		stats.QueueDeclared: "queues_declared", stats.QueueCreated: "queues_created", stats.QueueDeleted: "queues_deleted",
	} {
		f.Counter("rabbitmq_"+name+"_total", "Number of "+strings.ReplaceAll(name, "_", " ")+" since the node started.", s.Churn(c))
	}
	f.Counter("warren_connections_refused_total", "Connections refused because their client address had too many unauthenticated connections.", s.Crowded.Load())
	addAdmissions(f, &s.Admissions)
}

func addAdmissions(f *Families, all *stats.Admissions) {
	add := func(kind string, s *stats.Admission) {
		f.Gauge("warren_admission_waiting", "Client requests that wait for their turn to change the cluster's metadata, by kind.", float64(s.Waiting.Load()), "kind", kind)
		f.Counter("warren_admission_admitted_total", "Client requests that admission control has started, by kind.", s.Admitted.Load(), "kind", kind)
		f.Counter("warren_admission_dropped_total", "Client requests that stopped waiting for admission, usually because the client disconnected, by kind.", s.Dropped.Load(), "kind", kind)
	}
	add("connect", &all.Connect)
	add("change", &all.Change)
	add("cleanup", &all.Cleanup)
	add("http", &all.HTTP)
}

// memory serves /metrics/memory-breakdown. It reports the Go runtime's memory classes under the closest RabbitMQ names. The classes add up
// to the total memory use.
func (s *Server) memory(f *Families) {
	f.identity(s.cfg.Identity(), "memory-breakdown")
	samples := []rtm.Sample{
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/total:bytes"},
	}
	rtm.Read(samples)
	size := func(i int) float64 { return float64(samples[i].Value.Uint64()) }
	f.Gauge("rabbitmq_memory_binary_heap_bytes", "Memory used by objects on the Go heap.", size(0))
	f.Gauge("rabbitmq_memory_runtime_allocated_unused_bytes", "Heap memory that is reserved for objects but not in use.", size(1))
	f.Gauge("rabbitmq_memory_runtime_reserved_unallocated_bytes", "Free heap memory that has not been returned to the operating system yet.", size(2))
	f.Gauge("rabbitmq_memory_other_system_bytes", "Memory used by goroutine stacks and the Go runtime.", size(4)-size(3)-size(2)-size(1)-size(0))
}
