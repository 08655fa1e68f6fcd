//go:build linux

package bench

import (
	"fmt"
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
	LeavesQueues bool // discard the cluster afterward, which is faster than deleting the queues

	pattern *pattern
	custom  measureFunc // if set, overrides the measurement selected by Kind
}

// Kind selects what a workload does.
type Kind int

const (
	Messages    Kind = iota // publish and consume
	Idle                    // apply no load
	IdleClients             // connect idle MQTT clients
	Pattern                 // repeat an everyday operation
	Stream                  // publish to or replay a stream over the stream protocol
	Latency                 // publish one message at a time to a waiting consumer
	ManyQueues              // publish to many queues, or to one for comparison
	ScaleOut                // like ManyQueues, on two new Warren clusters of different sizes
	Bulk                    // time the confirms of quiet queues beside a saturated one
	Failover                // kill the leader of a queue
)

const (
	kib = 1 << 10
	mib = 1 << 20

	saturatedWindow = 1000
	openWindow      = 10_000 // a window so large that it fills only if the broker is overloaded
	warmUp          = 200 * time.Millisecond
)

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

// needsNewCluster reports whether each sample needs a cluster of its own, because it measures memory or leaves state behind.
func (w Workload) needsNewCluster() bool {
	return w.Once || w.LeavesQueues || w.Kind == Failover || (w.custom != nil && w.Kind != Stream)
}

// label names the workload in progress messages.
func (w Workload) label() string {
	if w.Clients > 1 {
		return fmt.Sprintf("%s x%d", w.Name, w.Clients)
	}
	return w.Name
}
