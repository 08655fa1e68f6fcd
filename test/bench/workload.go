//go:build linux

package bench

import (
	"slices"
	"time"
)

// Workload is the load of one measurement.
type Workload struct {
	Name         string // identifies the workload in flags and saved results
	Kind         Kind
	Setup        Setup
	Protocol     Protocol
	QoS          uint8 // MQTT QoS level; use 0 with Transient
	Size         int   // bytes per message body
	Queues       int   // each has one consumer
	Publishers   int   // each publisher has its own connection
	Routing      Routing
	Transient    bool // use an exclusive queue, without confirms or acknowledgements
	NoAck        bool // the consumer of a Latency workload does not acknowledge
	OnNATS       bool // also measure NATS
	Apart        bool // connect the publisher and the consumer to different followers of the queue
	Window       int  // limit on unconfirmed messages per publisher; if Transient, limit on undelivered messages
	Rate         int  // messages per second per publisher; 0 means as fast as the window allows
	Warm         time.Duration
	Measure      time.Duration
	Once         bool // measure on a dedicated cluster, once per broker instead of once per round
	Clients      int  // number of clients that run a pattern
	InCloud      bool // also measure this steady workload in the Cloud setup
	LeavesQueues bool // discard the cluster afterward, which is faster than deleting the queues

	pattern *pattern
	custom  measureFunc // if set, overrides the measurement selected by Kind
}

// Kind selects what a workload does.
type Kind int

const (
	Messages    Kind = iota // publish and consume
	Idle                    // apply no load
	Declare                 // declare queues, and leave them in the cluster
	IdleClients             // connect idle MQTT clients
	Pattern                 // repeat an everyday operation
	Stream                  // publish to or replay a stream over the stream protocol
	Latency                 // publish one message at a time to a waiting consumer
)

const (
	kib = 1 << 10
	mib = 1 << 20

	saturatedWindow = 1000
	openWindow      = 10_000 // a window so large that it fills only if the broker is overloaded
	warmUp          = 200 * time.Millisecond
)

// TableWorkloads returns the steady workloads and the patterns, in the order in which they run. The patterns follow the idle workload, so
// that they do not pay for compacting the logs of the saturated workloads.
func TableWorkloads(duration time.Duration) []Workload {
	return slices.Insert(Workloads(duration), 1, patternWorkloads(duration)...)
}

// Workloads returns the steady workloads. The idle workload needs a new cluster and runs first.
func Workloads(duration time.Duration) []Workload {
	all := []Workload{
		{Name: "idle", Kind: Idle},
		{Name: "sync1", Size: kib, Window: 1, InCloud: true},
		{Name: "sync64", Size: kib, Window: 1, Publishers: 64, InCloud: true},
		{Name: "rate500", Size: kib, Window: openWindow, Rate: 500},
		{Name: "rate2000", Size: kib, Window: openWindow, Rate: 2000, InCloud: true},
		{Name: "12b", Size: 12},
		{Name: "1k", Size: kib, InCloud: true},
		{Name: "apart", Size: kib, Apart: true},
		{Name: "4queues", Size: kib, Queues: 4, Publishers: 4},
		{Name: "transient", Size: 12, Window: openWindow, Transient: true},
		{Name: "fanout", Size: kib, Queues: 10, Routing: Fanout},
		{Name: "topic", Size: kib, Queues: 10, Routing: Topic},
		{Name: "64k", Size: 64 * kib},
		{Name: "mixed", Size: kib, Queues: 1000, Publishers: 10, Rate: 200, InCloud: true, LeavesQueues: true},
		{Name: "declare", Kind: Declare, LeavesQueues: true},
	}
	for i, w := range all {
		all[i] = w.withDefaults(duration)
	}
	return all
}

func (w Workload) withDefaults(duration time.Duration) Workload {
	w.Queues, w.Publishers = max(w.Queues, 1), max(w.Publishers, 1)
	if w.Window == 0 {
		w.Window = saturatedWindow
	}
	w.Warm, w.Measure = warmUp, duration
	if w.Rate > 0 && w.Publishers > 1 { // long enough to reach every queue
		w.Warm += time.Duration(w.Queues) * time.Second / time.Duration(w.Rate*w.Publishers)
	}
	if w.Kind == IdleClients {
		w.Measure = connectLimit + settleDelay
	}
	return w
}

func (w Workload) topology() Topology {
	return Topology{Name: w.Name, Queues: w.Queues, Routing: w.Routing, Transient: w.Transient, Protocol: w.Protocol, QoS: w.QoS}
}

// samples returns the number of samples per broker in a complete run.
func (w Workload) samples(rounds int) int {
	if w.Once {
		return 1
	}
	return rounds
}

// runsOn reports whether a broker supports the workload. RabbitMQ has no QoS 2.
func (w Workload) runsOn(broker string) bool { return w.QoS < 2 || broker != IDRabbitMQ }

// runsIn reports whether the workload is measured in a setup. NATS has no equivalent of the patterns, and skips "mixed" to save time.
func (w Workload) runsIn(setup Setup, broker string) bool {
	if w.Kind == Stream {
		return setup != Cloud
	}
	if isNATS(broker) {
		return setup == Local && w.Kind != Pattern && w.Name != "mixed"
	}
	return setup == Local || w.Kind == Pattern || (setup == Cloud && w.InCloud)
}
