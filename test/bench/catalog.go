//go:build linux

package bench

import (
	"slices"
	"time"
)

// The settings of a default run.
const (
	DefaultDuration       = time.Second
	DefaultRounds         = 3
	DefaultHeadlineRounds = 9
)

// steadyWorkloads returns the workloads of the main run that are not patterns, streams or manyQueuesWorkloads.
func steadyWorkloads(duration time.Duration) []Workload {
	all := []Workload{
		{Name: "idle", Kind: Idle, OnNATS: true},
		{Name: "deliver-ack", Kind: Latency, Size: 256},
		{Name: "deliver-no-ack", Kind: Latency, Size: 256, NoAck: true},
		{Name: "sync64", Size: kib, Window: 1, Publishers: 64, OnNATS: true},
		{Name: "rate500", Size: kib, Window: openWindow, Rate: 500},
		{Name: "rate2000", Size: kib, Window: openWindow, Rate: 2000, OnNATS: true},
		{Name: "1k", Size: kib, OnNATS: true},
		{Name: "1k-4queues", Size: kib, Queues: 4, Publishers: 4},
		{Name: "apart", Size: kib, Apart: true},
		{Name: "64k", Size: 64 * kib},
		{Name: "64k-4queues", Size: 64 * kib, Queues: 4, Publishers: 4},

		{Name: "12b", Size: 12, OnNATS: true},
		{Name: "transient", Size: 12, Window: openWindow, Transient: true, OnNATS: true},
		{Name: "fanout", Size: kib, Queues: 10, Routing: Fanout, OnNATS: true},
		{Name: "topic", Size: kib, Queues: 10, Routing: Topic, OnNATS: true},
		{Name: "mixed", Size: kib, Queues: 1000, Publishers: 10, Rate: 200, LeavesQueues: true},
	}
	for i, w := range all {
		all[i] = w.withDefaults(duration)
		switch {
		case w.Kind == Idle: // long enough to include most periodic tasks
			all[i].Measure *= 5
		case w.Kind == Messages && w.Rate == 0 && w.Window != 1: // saturated: long enough to fill the window several times
			all[i].Measure *= 2
		}
	}
	return all
}

// AllWorkloads returns every workload of the main run, in every setup that it supports.
func AllWorkloads(duration time.Duration) (all []Workload) {
	for _, setup := range Setups() {
		for _, w := range slices.Concat(patternWorkloads(duration), steadyWorkloads(duration), manyQueuesWorkloads(duration), StreamWorkloads()) {
			// The other workloads place queues or clients on three nodes.
			fitsOneNode := w.Kind == Pattern || w.Kind == Stream || (w.Queues == 1 && !w.Apart)
			if (setup != Single || fitsOneNode) && (setup != Cloud || w.Kind != Stream) && (setup == Local || !w.UsesEveryNode()) {
				w.Setup = setup
				all = append(all, w)
			}
		}
	}
	return all
}

// DefaultWorkloads returns the workloads that the main run measures unless others are selected.
func DefaultWorkloads(duration time.Duration) []Workload {
	return slices.DeleteFunc(AllWorkloads(duration), func(w Workload) bool { return !w.isDefault() })
}

func (w Workload) isDefault() bool {
	oneOf := func(names ...string) bool { return slices.Contains(names, w.Name) }
	switch {
	case w.Clients > 1:
		return w.Setup == Local && oneOf("get-auto-ack", "commit-each", "connection-per-publish")
	case w.Setup == Single:
		return oneOf("confirm-each")
	case w.Setup == Cloud:
		return oneOf("confirm-each", "prefetch-1", "sync64")
	}
	return !oneOf("12b", "transient", "fanout", "topic", "mixed", "publish100", "replay100")
}

func (w Workload) key() Key { return Key{w.Name, w.Setup, w.Clients} }

// measuredOn reports whether a broker runs the workload.
func (w Workload) measuredOn(broker string) bool {
	if w.Kind == ScaleOut {
		return broker == IDWarren || broker == IDSevenNodes
	}
	switch broker {
	case IDSevenNodes:
		return false
	case IDOneReplica:
		return w.Kind == ManyQueues
	case IDFloor:
		return w.key() == Key{"confirm-each", Local, 1}
	case IDNATS, IDNATSSync:
		return w.OnNATS && w.Setup == Local
	case IDClassic:
		return w.Kind != Stream
	case IDRabbitMQ:
		return w.QoS < 2
	}
	return true
}

// BrokersOf returns those of the broker IDs that run at least one of the workloads.
func BrokersOf(workloads []Workload, ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		return !slices.ContainsFunc(workloads, func(w Workload) bool { return w.measuredOn(id) })
	})
}
