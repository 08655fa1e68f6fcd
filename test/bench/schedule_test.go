//go:build linux

package bench

import (
	"slices"
	"strings"
	"testing"
)

func reportOf(rounds, headlineRounds int, ids ...string) *Report {
	r := &Report{Rounds: rounds, HeadlineRounds: headlineRounds}
	for _, id := range ids {
		r.Brokers = append(r.Brokers, Broker{ID: id})
	}
	return r
}

// scheduledRounds returns the rounds in which a broker runs a workload.
func scheduledRounds(stages []stage, k Key, broker string) (rounds []int) {
	for _, s := range stages {
		for _, g := range s.groups {
			if g.workload.key() == k && slices.ContainsFunc(g.brokers, func(b Broker) bool { return b.ID == broker }) {
				rounds = append(rounds, g.round)
			}
		}
	}
	return rounds
}

func TestScheduleHasEverySampleOnceAndPairsItWithWarrens(t *testing.T) {
	for _, workloads := range [][]Workload{AllWorkloads(0), DefaultWorkloads(0), ProtocolWorkloads(0), FeatureWorkloads(0)} {
		for _, rounds := range [][2]int{{1, 0}, {3, 0}, {3, 7}, {3, 9}, {4, 6}, {5, 2}} {
			r := reportOf(rounds[0], rounds[1], BrokerIDs()...)
			stages := r.schedule(workloads)
			for _, w := range workloads {
				warren := scheduledRounds(stages, w.key(), IDWarren)
				for _, b := range r.Brokers {
					got := scheduledRounds(stages, w.key(), b.ID)
					unpaired := slices.ContainsFunc(got, func(round int) bool { return !slices.Contains(warren, round) })
					if want := r.wanted(w, b.ID); len(got) != want || len(slices.Compact(slices.Clone(got))) != want || unpaired {
						t.Errorf("rounds %v: %s runs %v in rounds %v, want %d of Warren's rounds %v", rounds, b.ID, w.key(), got, want, warren)
					}
				}
			}
		}
	}
}

func TestDefaultScheduleSpreadsSamplesAndGivesHeadlinesMore(t *testing.T) {
	stages := reportOf(3, 9, BrokerIDs()...).schedule(DefaultWorkloads(0))
	if len(stages) != len(Setups())+1 {
		t.Fatalf("the clusters start %d times, want once per setup and once for scale-out", len(stages))
	}
	for _, h := range headlines {
		for _, broker := range []string{IDWarren, IDBefore, h.reference} {
			if got := scheduledRounds(stages, h.key, broker); len(got) != 9 {
				t.Errorf("%s runs the headline %v in rounds %v, want all 9", broker, h.key, got)
			}
		}
	}
	if got := scheduledRounds(stages, Key{"get-ack", Local, 1}, IDClassic); len(got) != 3 || got[1] != got[0]+3 || got[2] != got[1]+3 {
		t.Errorf("get-ack runs in rounds %v, want every third", got)
	}
	groups := stages[0].groups
	if first, last := groups[0].workload, groups[len(groups)-1].workload; first.Kind != Idle || last.Kind != Stream {
		t.Errorf("the first stage runs from %s to %s, want from idle to a stream", first.Name, last.Name)
	}
}

func TestWarrensVariantsCannotAffectEarlierWorkloads(t *testing.T) {
	r := reportOf(3, 9, BrokerIDs()...)
	var oneReplica, sevenNodes int
	for _, s := range r.schedule(DefaultWorkloads(0)) {
		runs := func(brokers []Broker, id string) bool {
			return slices.ContainsFunc(brokers, func(b Broker) bool { return b.ID == id })
		}
		hasSmallGroups := false
		for _, g := range s.groups {
			w := g.workload
			if hasSmallGroups && w.Kind != ManyQueues && w.Kind != Stream {
				t.Errorf("%s runs on a cluster that has groups with one replica", w.Name)
			}
			if runs(s.brokers(r.Brokers), IDSevenNodes) != (w.Kind == ScaleOut) {
				t.Errorf("%s runs beside %v; seven nodes must run for scale-out only", w.Name, s.brokers(r.Brokers))
			}
			if runs(g.brokers, IDOneReplica) {
				hasSmallGroups = true
				oneReplica++
			}
			if runs(g.brokers, IDSevenNodes) {
				sevenNodes++
			}
		}
	}
	if oneReplica != 6*3 || sevenNodes != 3 {
		t.Errorf("%d samples with one replica and %d on seven nodes, want 18 and 3", oneReplica, sevenNodes)
	}
}

func TestEveryBrokerTakesItsTurnAtRunningFirst(t *testing.T) {
	firsts := map[string][]string{}
	for _, g := range reportOf(3, 9, IDClassic, IDRabbitMQ, IDWarren).schedule(DefaultWorkloads(0))[0].groups {
		firsts[g.workload.label()] = append(firsts[g.workload.label()], g.brokers[0].ID)
	}
	for workload, want := range map[string]string{
		"get-ack": "classic rabbitmq warren",
		"64k":     "classic rabbitmq rabbitmq rabbitmq rabbitmq warren warren warren warren",
	} {
		if got := strings.Join(slices.Sorted(slices.Values(firsts[workload])), " "); got != want {
			t.Errorf("the first brokers of %s are %s, want %s", workload, got, want)
		}
	}
}

func TestSampleThatLeavesStateBehindGetsItsOwnCluster(t *testing.T) {
	stages := reportOf(2, 0, IDRabbitMQ, IDWarren).schedule([]Workload{{Name: "a", LeavesQueues: true}, {Name: "b", Once: true}})
	if len(stages) != 6 || countSamples(stages) != 6 {
		t.Errorf("%d stages have %d samples, want 6 with one each", len(stages), countSamples(stages))
	}
}
