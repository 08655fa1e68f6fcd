//go:build linux

package bench

import "slices"

// group is the samples of one workload in one round. They are taken one after the other, so that they see the host at the same speed.
type group struct {
	workload Workload
	round    int // from 1
	brokers  []Broker
}

// stage is a series of groups that share running clusters.
type stage struct {
	setup  Setup
	groups []group
}

// schedule orders the samples that a complete run has of the workloads on the report's brokers.
//
// In each setup, the idle workload comes first, while the clusters are new. The workloads with many queues follow all other rounds with
// queues, because Warren keeps the groups that it creates for queues with one replica. Streams come last, because they fill the page cache
// and the disk. The scale-out workload is a stage of its own, so that its seven nodes do not run beside other samples. So is each sample
// that needs a new cluster.
func (r *Report) schedule(workloads []Workload) (stages []stage) {
	for _, setup := range Setups() {
		var idle, queues, manyQueues, streams, scaleOut, alone []Workload
		for _, w := range workloads {
			switch {
			case w.Setup != setup:
			case w.needsNewCluster():
				alone = append(alone, w)
			case w.Kind == Idle:
				idle = append(idle, w)
			case w.Kind == Stream:
				streams = append(streams, w)
			case w.Kind == ManyQueues:
				manyQueues = append(manyQueues, w)
			case w.Kind == ScaleOut:
				scaleOut = append(scaleOut, w)
			default:
				queues = append(queues, w)
			}
		}
		if groups := slices.Concat(r.groups(idle), r.groups(queues), r.groups(manyQueues), r.groups(streams)); len(groups) > 0 {
			stages = append(stages, stage{setup, groups})
		}
		if groups := r.groups(scaleOut); len(groups) > 0 {
			stages = append(stages, stage{setup, groups})
		}
		for _, g := range r.groups(alone) {
			for _, b := range g.brokers {
				stages = append(stages, stage{setup, []group{{g.workload, g.round, []Broker{b}}}})
			}
		}
	}
	return stages
}

// groups arranges workloads in rounds. There are as many rounds as the most samples that any broker takes of a workload.
func (r *Report) groups(workloads []Workload) (groups []group) {
	rounds := 0
	for _, w := range workloads {
		for _, b := range r.Brokers {
			rounds = max(rounds, r.wanted(w, b.ID))
		}
	}
	type lineup struct{ workload, brokers int }
	turns := map[lineup]int{} // a workload's rounds with all brokers and its extra rounds rotate separately
	for round := range rounds {
		for i, w := range workloads {
			brokers := slices.DeleteFunc(slices.Clone(r.Brokers), func(b Broker) bool { return !isDue(round, rounds, r.wanted(w, b.ID), i) })
			if l := (lineup{i, len(brokers)}); len(brokers) > 0 {
				groups = append(groups, group{w, round + 1, rotate(brokers, i+turns[l])})
				turns[l]++
			}
		}
	}
	return groups
}

// isDue spreads a number of samples evenly over the rounds, and reports whether one falls in the given round, which counts from 0.
// Consecutive shifts select different rounds.
func isDue(round, rounds, samples, shift int) bool { return (round+shift)*samples%rounds < samples }

// rotate returns the brokers in an order that starts at the given position, so that no broker always runs first or last.
func rotate(brokers []Broker, first int) []Broker {
	first %= len(brokers)
	return slices.Concat(brokers[first:], brokers[:first])
}

// brokers returns the brokers that have samples in the stage, in the order of all.
func (s stage) brokers(all []Broker) []Broker {
	return slices.DeleteFunc(slices.Clone(all), func(b Broker) bool {
		return !slices.ContainsFunc(s.groups, func(g group) bool {
			return slices.ContainsFunc(g.brokers, func(other Broker) bool { return other.ID == b.ID })
		})
	})
}

func countSamples(stages []stage) (n int) {
	for _, s := range stages {
		for _, g := range s.groups {
			n += len(g.brokers)
		}
	}
	return n
}
