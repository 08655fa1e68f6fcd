package meta

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	pb "github.com/warrenmq/warren/proto"
)

func TestRetirementStateMachine(t *testing.T) {
	s := newState()
	step := func(id string, step pb.MetaRetire_Step) error {
		_, err := s.retire(retireCommand(id, step).GetRetire())
		return err
	}
	register := func(id string, epoch uint64) error {
		_, err := s.register(epoch, Node{ID: id, Name: id, Epoch: epoch, Level: level.Fifth}, nil)
		return err
	}
	must(t, errors.Join(register("a", 1), register("b", 1)))
	s.level = level.Fourth
	if err := step("a", pb.MetaRetire_START); err == nil || s.nodes["a"].Retiring {
		t.Fatalf("below level 5: %v, %+v", err, s.nodes["a"])
	}
	s.level = level.Fifth
	must(t, errors.Join(step("a", pb.MetaRetire_START), register("a", 2)))
	if !nodeFromProto(nodeToProto(s.nodes["a"])).Retiring {
		t.Error("a restart or a snapshot ends the removal")
	}
	if err := step("b", pb.MetaRetire_START); !errors.Is(err, errLastNode) {
		t.Errorf("removing the last node: %v", err)
	}
	s.groups[1] = GroupInfo{ID: 1, Replicas: []string{"a"}, Target: []string{"b"}}
	if step("a", pb.MetaRetire_FINISH) == nil {
		t.Error("a node was removed with its replica")
	}
	delete(s.groups, 1)
	must(t, step("a", pb.MetaRetire_CANCEL))
	if step("a", pb.MetaRetire_FINISH) == nil {
		t.Error("a node was removed after its removal was canceled")
	}
	must(t, errors.Join(step("a", pb.MetaRetire_START), step("a", pb.MetaRetire_FINISH)))
	if err := register("a", 3); !errors.Is(err, ErrForgotten) {
		t.Errorf("the removed node registers again: %v", err)
	}
}

// In each case, node a is to be removed, and all nodes vote in the meta group. Each letter is a node.
func TestObstaclesToARemoval(t *testing.T) {
	for _, c := range []struct{ nodes, down, drained, replicas, want string }{
		{"abc", "", "", "abc", ""},
		{"ab", "", "", "ab", ""},
		{"ab", "", "", "a", ""},
		{"abc", "a", "", "abc", ""},
		{"abcde", "ab", "", "acd", ""},
		{"abcd", "a", "d", "abc", ""},
		{"a", "", "", "a", "no other node would remain"},
		{"abc", "", "bc", "abc", "start or revive b, c"},
		{"abc", "c", "", "abc", "the meta group would have no majority; first start or remove c"},
		{"abc", "a", "", "a", "has no majority, so its messages cannot be copied; start a."},
		{"abcde", "ab", "", "abc", "has no majority, so its messages cannot be copied; start a, b."},
		{"abcd", "d", "", "abc", "first start, revive or remove d"},
		{"abcd", "", "d", "abc", "first start, revive or remove d"},
	} {
		replicas, voters := strings.Split(c.replicas, ""), strings.Split(c.nodes, "")
		v := view{alive: map[string]bool{}, groups: []GroupInfo{{ID: 1, Replicas: replicas, Target: replicas, Size: len(replicas)}}}
		for _, id := range voters {
			v.nodes = append(v.nodes, Node{ID: id, Name: id, Retiring: id == "a", Drained: strings.Contains(c.drained, id)})
			v.alive[id] = !strings.Contains(c.down, id)
		}
		err := v.obstacle("a", voters)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestRetireIsRefusedInAMixedCluster(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		m := c.startThreeVoters(knows(level.Fourth))[0].running()
		if err := m.Retire(t.Context(), "c", false); !errors.Is(err, ErrCannotRetire) || !strings.Contains(err.Error(), "finish upgrading") {
			t.Errorf("got %v", err)
		}
	})
}

// With a single voter, another node must be promoted before the retiring one can transfer its leadership.
func TestOnlyVoterCanRetire(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(func(c *Config) { c.MaxVoters = 1 }, "a", "b", "c")
		c.awaitReady(time.Minute)
		time.Sleep(5 * time.Second)
		old := c.leader()
		m := old.running()
		must(t, m.Retire(t.Context(), old.cfg.Self.Name, false))
		time.Sleep(5 * time.Second)
		must(t, m.TransferLeadership())
		time.Sleep(10 * time.Second)
		if removed, err := m.FinishRetirement(t.Context()); !removed {
			t.Fatalf("not removed: %v, %+v", err, m.Status())
		}
		old.stop()
		if s := c.leader().running().Status(); len(s.Voters) != 1 || slices.Contains(s.Voters, old.id()) {
			t.Errorf("voters %v", s.Voters)
		}
	})
}

// While the node's groups are still moving away, it must wait to get them back instead of getting new ones.
func TestCanceledRemovalCreatesNoGroups(t *testing.T) {
	for _, nodes := range []string{"abc", "abcd"} {
		t.Run(nodes, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				names := strings.Split(nodes, "")
				c.simulateMoves(t)
				c.addAll(nil, names...)
				c.awaitPlacement(t, 4*len(names), names...)
				c.lazy.Store(true)
				m := c.leader().running()
				leaving := names[(slices.Index(names, m.cfg.Self.Name)+1)%len(names)]
				must(t, m.Retire(t.Context(), leaving, false))
				time.Sleep(5 * time.Second)
				must(t, m.CancelRetirement(t.Context(), leaving))
				time.Sleep(5 * time.Second)
				c.lazy.Store(false)
				c.awaitPlacement(t, 4*len(names), names...)
			})
		})
	}
}
