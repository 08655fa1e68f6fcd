package standalone

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
)

const self, other, lost = "a@0000000000000001", "b@0000000000000002", "c@0000000000000003"

const third, missingFiles = "d@0000000000000004", "missing files"

// starting is a replica whose Raft instance has not started yet.
type starting peer.ClosedReplica

// replicas has a peer.Replica, a peer.ClosedReplica, a starting or an error for each node. The key missingFiles applies to this node.
type replicas map[string]any

func losses(t *testing.T, state meta.StoredState, metaGroup, queueGroup replicas) string {
	state.Definitions = topology.New()
	for _, c := range []topology.Command{topology.DeclareVHost{VHost: topology.VHost{Name: "v"}}, topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "it's", Durable: true, Group: 1}}} {
		if _, err := state.Definitions.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	if metaGroup == nil {
		metaGroup = replicas{self: peer.Replica{LastTerm: 2, Last: 8}, other: peer.Replica{LastTerm: 2, Last: 8}, third: peer.Replica{LastTerm: 2, Last: 8}}
	}
	running := []string{other}
	if queueGroup[third] != nil {
		running = append(running, third)
	}
	s := Survey{
		Self: self, Running: running, Previous: new(atomic.Value),
		LacksFiles: func(uint64) bool { return queueGroup[missingFiles] != nil },
		Open: func(_ context.Context, id string, group uint64) (peer.Replica, error) {
			if r, open := []replicas{metaGroup, queueGroup}[group][id].(peer.Replica); open {
				return r, nil
			}
			if _, opening := queueGroup[id].(starting); opening && group == 1 {
				return peer.Replica{}, nil
			}
			return peer.Replica{}, errors.New("not open")
		},
		Closed: func(_ context.Context, id string, _ uint64) (peer.ClosedReplica, error) {
			c, _ := queueGroup[id].(peer.ClosedReplica)
			if opening, ok := queueGroup[id].(starting); ok {
				c = peer.ClosedReplica(opening)
			}
			err, _ := queueGroup[id].(error)
			return c, err
		},
	}
	return strings.Join(s.Losses(t.Context(), state, nil), "\n")
}

func TestLossesNameEachQueueAndItsHolders(t *testing.T) {
	const (
		queue   = " messages of queue 'it's' in vhost 'v'. Replicas: "
		restore = ` To keep them: warrenctl restore b.backup --vhost 'v' --queue 'it'\''s'`
		behind  = "Would lose the latest" + queue + "a (running), b (running), c (down)." + restore + " --overwrite"
		absent  = "Would lose ALL" + queue + "b (running), c (down)." + restore
		nowhere = "Would lose ALL" + queue + "c (down)."
		doubt   = "May lose the latest" + queue + "a (running), b (running), c (down). Cannot compare with b."
		partial = "May lose the latest" + queue + "a (running), c (down)."
	)
	open := func(term, index uint64) any { return peer.Replica{LastTerm: term, Last: index} }
	closed := func(index uint64) any { return peer.ClosedReplica{LastIndex: index} }
	all := []string{self, other, lost}
	for name, c := range map[string]struct {
		level  uint64
		listed []string
		found  replicas
		want   string
	}{
		"equal logs":                  {level.Seventh, all, replicas{self: open(2, 9), other: open(2, 9)}, ""},
		"equal closed logs":           {level.Seventh, all, replicas{self: closed(9), other: closed(9)}, ""},
		"a longer but stale log":      {level.Seventh, all, replicas{self: open(3, 5), other: open(2, 9)}, ""},
		"a later term":                {level.Seventh, all, replicas{self: open(2, 9), other: open(3, 5)}, behind},
		"a longer closed log":         {level.Seventh, all, replicas{self: open(2, 8), other: closed(9)}, doubt},
		"a corrupt local log":         {level.Seventh, all, replicas{self: peer.ClosedReplica{Corrupt: true, ReadableTerm: 2, ReadableIndex: 4, LastIndex: 9}, other: open(2, 9)}, behind},
		"a survivor that fails":       {level.Seventh, all, replicas{self: open(2, 9), other: errors.New("timeout")}, doubt},
		"a survivor of 0.5.0":         {level.Sixth, all, replicas{self: closed(9)}, doubt},
		"only on the survivor":        {level.Seventh, all[1:], replicas{other: open(2, 9)}, absent},
		"unlisted on the survivor":    {level.Seventh, all[2:], replicas{other: closed(9)}, absent},
		"listed but empty":            {level.Seventh, all, replicas{self: open(0, 0), other: open(2, 9)}, absent},
		"half of a snapshot":          {level.Seventh, all, replicas{self: closed(math.MaxUint64)}, "May lose ALL" + queue + "a (running), c (down)."},
		"a shorter closed log":        {level.Seventh, all, replicas{self: closed(9), other: closed(5)}, doubt},
		"a survivor that is starting": {level.Seventh, all[1:], replicas{other: starting{LastIndex: 9}}, absent},
		"a local query that fails":    {level.Seventh, all, replicas{self: errors.New("timeout"), other: open(2, 9)}, strings.Replace(doubt, "the latest", "ALL", 1)},
		"unreadable local entries":    {level.Seventh, all, replicas{self: peer.ClosedReplica{Corrupt: true, ReadableTerm: 2, ReadableIndex: 4, LastIndex: 9}}, partial},
		"missing segment files": {level.Seventh, all, replicas{self: open(2, 9), missingFiles: true}, "May lose some" + queue +
			"a (running), c (down). This node lacks stream segment files of this queue group, so keep the other nodes' log/streams."},
		"a known and an unknown survivor": {level.Seventh, []string{self, other, third}, replicas{self: open(2, 5), other: open(2, 9), third: errors.New("timeout")},
			"Would lose the latest" + queue + "a (running), b (running), d (running). Cannot compare with d." + restore + " --overwrite"},
		"only on a lost node":          {level.Seventh, all[2:], replicas{}, nowhere},
		"unlisted here":                {level.Seventh, all[2:], replicas{self: closed(9)}, ""},
		"unlisted here, below level 7": {level.Sixth, all[2:], replicas{self: closed(9)}, nowhere},
	} {
		state := meta.StoredState{Level: c.level, Groups: []meta.GroupInfo{{ID: 1, Replicas: c.listed}}}
		if got := losses(t, state, nil, c.found); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestAReplicaThatIsStillCopyingIsListed(t *testing.T) {
	for _, g := range []meta.GroupInfo{
		{ID: 1, Replicas: []string{lost}, Target: []string{self, lost}},
		{ID: 1, Replicas: []string{self, lost}, Index: 100},
	} {
		state := meta.StoredState{Level: level.Seventh, Groups: []meta.GroupInfo{g}}
		if got := losses(t, state, nil, replicas{self: peer.Replica{LastTerm: 2, Last: 3}}); !strings.HasPrefix(got, "May lose the latest messages") {
			t.Errorf("%+v: got %q", g, got)
		}
	}
}

func TestUnknownDefinitionsAreAPossibleLoss(t *testing.T) {
	for _, response := range []any{errors.New("timeout"), peer.Replica{}} {
		got := losses(t, meta.StoredState{Level: level.Seventh}, replicas{self: peer.Replica{LastTerm: 2, Last: 8}, other: response}, nil)
		if want := "May lose the latest definitions, with any queue that they declare. Cannot compare with b."; got != want {
			t.Errorf("%v: got %q, want %q", response, got, want)
		}
	}
}

func TestLossesIncludeDataOutsideDeclaredQueues(t *testing.T) {
	state := meta.StoredState{Level: level.Seventh, RetainedGroup: 1, Groups: []meta.GroupInfo{{ID: 1, Replicas: []string{lost}, Orphans: true}}}
	got := losses(t, state, replicas{self: peer.Replica{LastTerm: 2, Last: 8}, other: peer.Replica{LastTerm: 2, Last: 9}}, nil)
	for _, want := range []string{"run this command on b instead", "ALL retained MQTT messages", "orphaned queues in queue group 1"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from %s", want, got)
		}
	}
	if got := (Survey{}).Losses(t.Context(), meta.StoredState{}, errors.New("corrupt")); len(got) != 1 {
		t.Errorf("unreadable definitions are reported as %q", got)
	}
}

func TestAStoppedSurvivorStaysListedUntilTheMetaGroupAdvances(t *testing.T) {
	groups := []meta.GroupInfo{{ID: 1, Replicas: []string{self, other}}}
	state := meta.StoredState{Level: level.Seventh, RetainedGroup: 1, Definitions: topology.New(), Groups: groups}
	s, metaIndex := Survey{Self: self, Running: []string{other}, Previous: new(atomic.Value), LacksFiles: func(uint64) bool { return false }}, uint64(8)
	s.Open = func(_ context.Context, _ string, group uint64) (peer.Replica, error) {
		return []peer.Replica{{LastTerm: 2, Last: metaIndex}, {}}[group], nil
	}
	s.Closed = func(_ context.Context, id string, _ uint64) (peer.ClosedReplica, error) {
		return peer.ClosedReplica{LastIndex: map[string]uint64{self: 5, other: 9}[id]}, nil
	}
	for _, holder := range []string{"b (running)", "b (down)", "b (down)"} {
		if got := strings.Join(s.Losses(t.Context(), state, nil), ""); !strings.HasSuffix(got, holder+". Cannot compare with b.") {
			t.Errorf("with %s: got %q", holder, got)
		}
		s.Running = nil
	}
	metaIndex++
	if got := s.Losses(t.Context(), state, nil); got != nil {
		t.Errorf("after the cluster has had a majority again: got %q", got)
	}
}
