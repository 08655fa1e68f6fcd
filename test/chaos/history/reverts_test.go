package history

import (
	"slices"
	"testing"
)

func TestRevertExcusesOnlyWhatAMajorityOfDisksLost(t *testing.T) {
	type events = []Event
	replicated := func(t float64) Event { return Event{At: at(t), Since: at(t), Type: Replicated, Nodes: []int{1, 2, 3}} }
	revert := func(t float64, nodes ...int) Event { return Event{At: at(t), Type: DisksReverted, Nodes: nodes} }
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
	moves := declare("q", Rules{Moving: true, Ordered: true})
	moving := append(confirmed(5), moves)
	fiveNodes := Event{At: at(41), Since: at(41), Type: Replicated, Nodes: []int{4, 5}}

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
		{"the confirm follows the revert", all, confirmed(51), Lost},
		{"only the publish precedes the revert", all, events{publish(45, 1, "q"), confirm(51, 1)}, Lost},
		{"a second revert erases the message", append(events{replicated(55), revert(60, 1, 2, 3)}, all...), confirmed(51), ""},
		{"a second revert of one disk does not", append(events{replicated(55), revert(60, 1)}, all...), confirmed(51), Lost},
		{"a queue moves among three nodes", all, moving, Lost},
		{"a queue moves among five nodes", append(events{fiveNodes}, all...), moving, ""},
		{"a queue moves, and one of five disks goes back", append(events{fiveNodes}, one...), moving, Lost},
		{"a queue stays on three of five nodes", append(events{fiveNodes}, all...), confirmed(5), Lost},
		{"an excused message arrives", all, append(confirmed(35), deliver(60, 1, 1)), ""},
		{"an excused message arrives in another queue", all, events{publish(35, 1, "old"), confirm(35, 1), deliver(60, 1, 1)}, Unexpected},
		{"an erased delivery is repeated", all, twice(25, 60), ""},
		{"an erased delivery is repeated twice", all, append(twice(25, 60), deliver(70, 1, 3)), Duplicate},
		{"a delivery on two copies is repeated", all, twice(15, 60), Duplicate},
		{"two groups have the message of a moving queue", all, append(twice(55, 60), moves), ""},
		{"a moving queue repeats a message after the revert of one disk", one, append(twice(55, 60), moves), Duplicate},
		{"a moving queue repeats a new message", all, append(confirmed(51), moves, deliver(55, 1, 1), deliver(60, 1, 2)), Duplicate},
		{"a forwarded message arrives behind a new one", all, append(confirmed(5), moves, publish(51, 2, "q"), confirm(51, 2), deliver(55, 2, 1), deliver(56, 1, 1)), ""},
		{"a moving queue reorders new messages", all, append(confirmed(51), moves, publish(52, 2, "q"), confirm(52, 2), deliver(55, 2, 1), deliver(56, 1, 1)), Reordered},
		{"a delivery is repeated before the revert", all, twice(25, 45), Duplicate},
		{"a delivery after the revert is repeated", all, twice(55, 60), Duplicate},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			end := events{{At: at(90), Since: at(80), Type: Checkpoint, Final: true}, {At: at(100), Type: End}}
			history := slices.Concat(copies, test.reverts, test.clients, end)
			slices.SortStableFunc(history, func(a, b Event) int { return int(a.At - b.At) })
			found := Check(history)
			if (len(found) == 0) != (test.want == "") || slices.ContainsFunc(found, func(v Violation) bool { return v.Kind != test.want }) {
				t.Errorf("Check = %+v, want only %q", found, test.want)
			}
		})
	}
}
