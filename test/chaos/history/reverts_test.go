package history

import (
	"slices"
	"testing"
)

func TestRevertExcusesOnlyWhatAMajorityOfDisksLost(t *testing.T) {
	type events = []Event
	replicated := func(t float64) Event { return Event{At: at(t), Since: at(t), Type: Replicated, Nodes: []int{1, 2, 3}} }
	revert := func(t float64, nodes ...int) Event {
		return Event{At: at(t), Since: at(t - 1), Type: DisksReverted, Nodes: nodes}
	}
	confirmed := func(t float64) events { return events{publish(t, 1, "q"), confirm(t, 1)} }
	twice := func(first, second float64) events {
		return append(confirmed(1), deliver(first, 1, 1), deliver(second, 1, 2))
	}
	// Node N is copied at 10*N seconds, and all disks are complete again at 40 seconds.
	copies := events{replicated(40)}
	for node := 1; node <= 3; node++ {
		copies = append(copies, replicated(float64(10*node)), Event{At: at(float64(10*node) + 1), Type: DiskCopied, Node: node})
	}
	one, two, all := events{revert(50, 1)}, events{revert(50, 1, 2)}, events{revert(50, 1, 2, 3)}
	ordered := declare("q", Rules{Ordered: true})
	inTwo := Event{At: at(89), Type: InTwoGroups, Queue: "q"}
	overtaken := append(confirmed(5), ordered, publish(51, 2, "q"), confirm(51, 2), deliver(55, 2, 1), deliver(56, 1, 1))

	tests := []struct {
		name             string
		reverts, clients events
		want             Kind
	}{
		{"without a revert", nil, confirmed(45), Lost},
		{"all copies have the message", all, confirmed(5), Lost},
		{"two of three copies have the message", all, confirmed(15), Lost},
		{"the second copy may lack the message", all, confirmed(20.5), ""},
		{"one of three copies has the message", all, confirmed(25), ""},
		{"no copy has the message", all, confirmed(35), ""},
		{"one copy and the untouched disk have the message", two, confirmed(15), Lost},
		{"only the untouched disk has the message", two, confirmed(25), ""},
		{"two untouched disks have the message", one, confirmed(35), Lost},
		{"one untouched disk may lag behind the reverted one", one, confirmed(45), ""},
		{"the untouched disks confirm the message alone", one, confirmed(49.5), Lost},
		{"the confirm follows the revert", all, confirmed(51), Lost},
		{"only the publish precedes the revert", all, events{publish(45, 1, "q"), confirm(51, 1)}, Lost},
		{"a second revert erases the message", append(events{replicated(55), revert(60, 1, 2, 3)}, all...), confirmed(51), ""},
		{"a second revert of one disk does not", append(events{replicated(55), revert(60, 1)}, all...), confirmed(51), Lost},
		{"an excused message arrives", all, append(confirmed(35), deliver(60, 1, 1)), ""},
		{"an excused message arrives in another queue", all, events{publish(35, 1, "old"), confirm(35, 1), deliver(60, 1, 1)}, Unexpected},
		{"an erased delivery is repeated", all, twice(25, 60), ""},
		{"an erased delivery is repeated twice", all, append(twice(25, 60), deliver(70, 1, 3)), Duplicate},
		{"a delivery on two copies is repeated", all, twice(15, 60), Duplicate},
		{"a queue in two groups repeats a message", all, append(twice(55, 60), inTwo), ""},
		{"a queue in two groups repeats a message after the revert of one disk", one, append(twice(55, 60), inTwo), Duplicate},
		{"a queue in two groups repeats a new message", all, append(confirmed(51), inTwo, deliver(55, 1, 1), deliver(60, 1, 2)), Duplicate},
		{"a queue in two groups loses a message", all, append(confirmed(5), inTwo), Lost},
		{"another queue is in two groups", all, append(twice(55, 60), Event{At: at(89), Type: InTwoGroups, Queue: "other"}), Duplicate},
		{"a forwarded message arrives behind a new one", all, slices.Concat(overtaken, events{inTwo}), ""},
		{"a queue in one group reorders an old message", all, overtaken, Reordered},
		{"a queue in two groups reorders new messages", all, append(confirmed(51), ordered, inTwo, publish(52, 2, "q"), confirm(52, 2), deliver(55, 2, 1), deliver(56, 1, 1)), Reordered},
		{"a delivery is repeated before the revert", all, twice(25, 45), Duplicate},
		{"a delivery after the revert is repeated", all, twice(55, 60), Duplicate},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) { requireOnly(t, test.want, slices.Concat(copies, test.reverts, test.clients)) })
	}
}

func TestRevertOfFiveNodesFollowsTheReplicasOfAQueue(t *testing.T) {
	type events = []Event
	// A stay begins at a time. A stay without nodes is in an unknown group. From 69 seconds on, it is a move that may have ended.
	type stay struct {
		from  float64
		nodes [Replicas]int
	}
	old, middle, young := [...]int{1, 2, 3}, [...]int{2, 3, 4}, [...]int{3, 4, 5}
	groups := map[[Replicas]int]uint64{old: 1, middle: 2, young: 3}
	all := []int{1, 2, 3, 4, 5}
	confirmed := func(t float64) events { return events{publish(t, 1, "q"), confirm(t, 1)} }
	twice := func(first float64) events { return append(confirmed(1), deliver(first, 1, 1), deliver(80, 1, 2)) }

	// Node N is copied between 10*N and 10*N+2 seconds. Idle groups lag by 3 seconds. The revert is at 70 seconds.
	tests := []struct {
		name     string
		stays    []stay
		reverted []int
		clients  events
		want     Kind
	}{
		{"two of the queue's copies have the message", []stay{{0, young}}, all, confirmed(35), Lost},
		{"only other groups lag behind the message", []stay{{0, young}}, all, confirmed(39), Lost},
		{"one of the queue's copies has the message", []stay{{0, young}}, all, confirmed(45), ""},
		{"only the copies of other nodes have the message", []stay{{0, old}}, all, confirmed(25), ""},
		{"one of the queue's disks goes back", []stay{{0, young}}, []int{1, 2, 3}, confirmed(55), Lost},
		{"none of the queue's disks goes back", []stay{{0, young}}, []int{1, 2}, confirmed(65), Lost},
		{"a majority lacks the queue's definition", []stay{{33, young}}, all, append(confirmed(35), Event{At: at(33), Type: Declare, Queue: "q"}), Lost},
		{"the queue moves before all copies", []stay{{0, young}, {8, old}}, all, confirmed(5), Lost},
		{"the queue moves after all copies", []stay{{0, young}, {55, old}}, all, confirmed(5), Lost},
		{"the source's copies are from before the move", []stay{{0, old}, {45, young}}, all, confirmed(5), Lost},
		{"two of the target's copies are from after the move", []stay{{0, young}, {15, old}}, all, confirmed(5), Lost},
		{"the source has dropped the queue, and the target goes back", []stay{{0, young}, {25, old}}, all, confirmed(5), ""},
		{"the source keeps its disks, and the target goes back", []stay{{0, young}, {55, old}}, []int{1, 2}, confirmed(5), ""},
		{"the source goes back, and the target keeps its disks", []stay{{0, old}, {55, young}}, []int{1, 2}, confirmed(5), Lost},
		{"a group between two moves has the queue", []stay{{0, young}, {25, middle}, {45, old}}, all, confirmed(5), Lost},
		{"the queue moves during the source's last copy", []stay{{0, young}, {51, old}}, all, confirmed(5), ""},
		{"the queue is in an unknown group at the revert", []stay{{0, young}, {from: 65}}, []int{1, 2}, confirmed(5), ""},
		{"one disk goes back during a move", []stay{{0, young}, {from: 65}}, []int{1}, confirmed(5), Lost},
		{"the queue leaves and returns between two copies", []stay{{0, young}, {43, old}, {45, young}}, all, confirmed(35), Lost},
		{"the queue leaves and returns during a copy", []stay{{0, young}, {50.5, old}, {51, young}}, all, confirmed(35), ""},
		{"the queue returns to a group whose copies have it", []stay{{0, old}, {43, young}, {55, old}}, []int{1, 2}, confirmed(15), Lost},
		{"the queue moves between two groups that keep a majority", []stay{{0, young}, {69, middle}}, []int{1, 2}, confirmed(55), Lost},
		{"the queue arrives just before the revert", []stay{{0, old}, {65, young}}, []int{1, 2}, confirmed(55), Lost},
		{"the queue may have arrived in a group that goes back", []stay{{0, young}, {69, old}}, []int{1, 2}, confirmed(5), ""},
		{"the queue may not have left a group that goes back", []stay{{0, old}, {69, young}}, []int{1, 2}, confirmed(25), ""},
		{"the source's copies and the target both have the message", []stay{{0, old}, {69, young}}, []int{1, 2}, confirmed(15), Lost},
		{"a moved queue loses a new message", []stay{{0, young}, {25, old}}, all, confirmed(71), Lost},
		{"a delivery on two of the queue's copies is repeated", []stay{{0, young}}, all, twice(35), Duplicate},
		{"a delivery on one of the queue's copies is repeated", []stay{{0, young}}, all, twice(45), ""},
		{"a moved queue repeats a delivery that four copies have", []stay{{0, young}, {25, old}}, all, twice(15), Duplicate},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			placed := func(t float64) Event {
				e := Event{At: at(t), Since: at(t), Type: Placed}
				for i, s := range test.stays {
					if s.from <= t && s.nodes[0] == 0 {
						e.Placements = nil
					} else if s.from <= t {
						e.Placements = map[string]Placement{"q": {Group: groups[s.nodes], Stay: i, Nodes: s.nodes}}
					}
				}
				return e
			}
			replicated := func(t float64) Event { return Event{At: at(t), Since: at(t - 3), Type: Replicated, Nodes: all} }
			revert := Event{At: at(70), Since: at(69), Type: DisksReverted, Nodes: test.reverted}
			if last := test.stays[len(test.stays)-1]; last.from >= 69 {
				revert.Targets = map[string][]Placement{"q": {{Group: groups[last.nodes], Nodes: last.nodes}}}
			}
			history := events{replicated(60), placed(68), revert}
			for _, node := range all {
				t := float64(10 * node)
				history = append(history, replicated(t), placed(t), Event{At: at(t), Type: DiskCopied, Node: node}, placed(t+2))
			}
			requireOnly(t, test.want, append(history, test.clients...))
		})
	}
}

// requireOnly sorts a history and ends it with an audit. The history must have violations of the wanted kind, or none if that is empty.
func requireOnly(t *testing.T, want Kind, history []Event) {
	t.Helper()
	history = append(history, Event{At: at(90), Since: at(85), Type: Checkpoint, Final: true}, Event{At: at(100), Type: End})
	slices.SortStableFunc(history, func(a, b Event) int { return int(a.At - b.At) })
	found := Check(history)
	if (len(found) == 0) != (want == "") || slices.ContainsFunc(found, func(v Violation) bool { return v.Kind != want }) {
		t.Errorf("Check = %+v, want only %q", found, want)
	}
}
