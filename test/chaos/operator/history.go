package operator

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// Op is one step of a history.
type Op struct {
	Kind  string // a key of operations
	Other bool   // acts on the cluster that is not the primary at that time
	// Choice selects the node, the queue and the options among those that apply.
	Choice int
}

// History is a list of operations. Its text has the form "kill:7 promote:other:3".
type History []Op

func (o Op) String() string {
	if o.Other {
		return fmt.Sprintf("%s:other:%d", o.Kind, o.Choice)
	}
	return fmt.Sprintf("%s:%d", o.Kind, o.Choice)
}

func (h History) String() string { return strings.Trim(fmt.Sprint([]Op(h)), "[]") }

// Parse reads the text of a history. A choice of 0 may be left out.
func Parse(text string) (h History, err error) {
	for word := range strings.FieldsSeq(text) {
		parts := strings.Split(word, ":")
		op := Op{Kind: parts[0]}
		if _, known := operations[op.Kind]; !known {
			return nil, fmt.Errorf("unknown operation %q", op.Kind)
		}
		for _, part := range parts[1:] {
			if part == "other" {
				op.Other = true
			} else if op.Choice, err = strconv.Atoi(part); err != nil || op.Choice < 0 {
				return nil, fmt.Errorf("%s: %q is neither \"other\" nor a choice", word, part)
			}
		}
		h = append(h, op)
	}
	return h, nil
}

// incidents are sequences that independent draws would rarely produce. Those without ":other" act on either cluster.
var incidents = []string{
	"kill start",
	"stop move_queue start",
	"kill remove_node add",
	"lose forget_cluster_node add",
	"lose recover_queues advice",
	"lose lose recover_queues advice advice",
	"replace wait advice",
	"lose_majority force_standalone_khepri_boot advice add add",
	"kill_majority force_standalone_khepri_boot start",
	"kill_majority start",
	"add wait remove_node",
	"add add wait rebalance",
	"drain shrink revive",
	"backup kill restore start",
	"backup wait restore",
	"follow:other wait switchover:other",
	"cut_link promote:other heal_link wait failback:other",
	"cut_link wait promote:other lose recover_queues heal_link advice",
	"lose_cluster promote:other rebuild:other forget_standby follow:other",
	"lose_majority:other force_standalone_khepri_boot:other wait promote:other wait failback:other",
	"forget_standby follow:other",
	"wait advice wait advice",
	"upgrade upgrade:other",
}

// Draw returns a history of at least n operations.
func Draw(rng *rand.Rand, n int) History {
	var h History
	if rng.IntN(5) > 0 {
		h = History{{Kind: "follow", Other: true}, {Kind: "wait"}}
	}
	for kinds := Kinds(); len(h) < n; {
		text := kinds[rng.IntN(len(kinds))]
		if rng.IntN(3) == 0 {
			text = incidents[rng.IntN(len(incidents))]
		}
		other := !strings.Contains(text, ":other") && rng.IntN(4) == 0
		for word := range strings.FieldsSeq(text) {
			kind, side, _ := strings.Cut(word, ":")
			if text == kind && operations[kind].onStandby {
				other = !other
			}
			h = append(h, Op{Kind: kind, Other: other || side != "", Choice: rng.IntN(1000)})
		}
	}
	return h
}

// Shrink removes operations from a failing history for as long as it still fails. It calls fails at most limit times.
func Shrink(h History, limit int, fails func(History) bool) History {
	for size := max(len(h)/2, 1); ; {
		before := len(h)
		for end := len(h); end > 0; end -= size { // a failure usually ends the history, so the end goes first
			if limit--; limit < 0 {
				return h
			}
			if shorter := slices.Delete(slices.Clone(h), max(end-size, 0), end); fails(shorter) {
				h = shorter
			}
		}
		if size == 1 && len(h) == before {
			return h
		}
		size = max(size/2, 1)
	}
}
