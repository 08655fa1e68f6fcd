package meta

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// withGroups returns a timeline with a virtual host and the groups 1 and 2, which have a size of 1 and 2.
func withGroups(t *testing.T, at uint64) *timeline {
	l := newTimeline(t, at)
	l.define(topology.DeclareVHost{VHost: topology.VHost{Name: "/"}})
	l.ensureGroup(1)
	l.ensureGroup(2)
	return l
}

func (l *timeline) ensureGroup(size uint32) {
	c := &pb.MetaEnsureGroups{Node: "a@1", Size: size, Sets: []*pb.MetaReplicas{{Ids: []string{"a@1"}}}}
	l.do(&pb.MetaCommand{Body: &pb.MetaCommand_EnsureGroups{EnsureGroups: c}})
}

func (l *timeline) removeGroup(id, emptyAt uint64) {
	l.do(&pb.MetaCommand{Body: &pb.MetaCommand_RemoveGroup{RemoveGroup: &pb.MetaRemoveGroup{Group: id, EmptyAt: emptyAt}}})
}

func idsOfGroups(groups []GroupInfo) (ids []uint64) {
	for _, g := range groups {
		ids = append(ids, g.ID)
	}
	return ids
}

func TestAUseOfAGroupPreventsOrUndoesItsRemoval(t *testing.T) {
	for name, use := range map[string]func(*timeline){
		"a declaration": func(l *timeline) {
			l.define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Group: 2}})
		},
		"a move":  func(l *timeline) { l.define(topology.BeginMove{ID: l.declare("q"), From: 1, To: 2}) },
		"a claim": func(l *timeline) { l.define(topology.EndMove{ID: l.declare("q"), Number: 9, Group: 2}) },
		"an orphan": func(l *timeline) {
			l.do(&pb.MetaCommand{Body: &pb.MetaCommand_SetOrphans{SetOrphans: &pb.MetaSetOrphans{Group: 2, Present: true}}})
		},
	} {
		for _, emptyAt := range []uint64{0, 5} {
			l := withGroups(t, level.Seventh)
			l.removeGroup(2, emptyAt)
			l = l.restartAfter(time.Second)
			if ids := idsOfGroups(l.s.sortedGroups()); !slices.Equal(ids, []uint64{1}) {
				t.Fatalf("after the removal, the groups are %v", ids)
			}
			use(l)
			l.removeGroup(2, emptyAt)
			if g := l.s.groups[2]; g.Size != 2 || g.Unlisted || g.EmptyAt != 0 || len(l.s.removed) > 0 {
				t.Errorf("after %s, the group is %+v, and %d groups are removed", name, g, len(l.s.removed))
			}
		}
	}
}

func TestRemovedGroupsAreBoundedAndTheirIDsAreNotReused(t *testing.T) {
	l := withGroups(t, level.Seventh)
	l.removeGroup(2, 0)
	const last = maxRemovedGroups + 10
	for id := uint64(3); id <= last; id++ {
		l.ensureGroup(2)
		l.removeGroup(id, 5)
	}
	if len(l.s.groups) != 2 || len(l.s.removed) != maxRemovedGroups || l.s.lastGroup != last {
		t.Errorf("%d groups and %d removed ones; the last ID is %d", len(l.s.groups), len(l.s.removed), l.s.lastGroup)
	}
	if err := l.s.setReplicas(&pb.MetaSetReplicas{Group: last, Replicas: []string{"a@1"}, Term: 9}); err == nil {
		t.Error("a late report has added a removed group again")
	}
}

func TestNoGroupIsRemovedBelowLevel7(t *testing.T) {
	l := withGroups(t, level.Sixth)
	if err := (groupRemover{l.s}).remove(&pb.MetaRemoveGroup{Group: 2, EmptyAt: 5}); err == nil || len(l.s.sortedGroups()) != 2 {
		t.Errorf("%v, with the groups %v", err, l.s.sortedGroups())
	}
}

func TestMQTTFlowsKeepAGroupInUse(t *testing.T) {
	l, key := withGroups(t, level.Sixth), mqttstate.Key{VHost: "/", ClientID: "c"}
	apply := func(c mqttstate.Command) mqttstate.Result {
		b := &mqttstate.Batch{Header: mqttstate.Header{Limits: mqttstate.Limits{}.WithDefaults()}, Level: l.s.level, Commands: []mqttstate.Command{c}}
		out, _ := l.s.mqtt.Apply(b, func(string) bool { return true })
		must(t, out[0].Err)
		return out[0].Result
	}
	session := apply(mqttstate.Open{Key: key, Connection: "c"}).Session
	l.s.level = level.Seventh
	l.removeGroup(2, 5)
	apply(mqttstate.MoveFlows{Key: key, Generation: session.Generation, To: mqttstate.FlowLocation{Group: 2}})
	groupRemover{l.s}.relistForMQTT(&effects{})
	if len(l.s.sortedGroups()) != 2 {
		t.Error("a late move of flows has not listed its group again")
	}
	if l = l.restartAfter(time.Second); l.s.inUse(l.s.groups[1]) || !l.s.inUse(l.s.groups[2]) {
		t.Error("the flows do not count for their group alone")
	}
	if l.s.mqtt.DeleteVHost("/"); l.s.inUse(l.s.groups[2]) {
		t.Error("the flows of an ended session count")
	}
}

func TestTheRemovalOfANodeIgnoresOnlyUnusedGroupsWithoutAMajority(t *testing.T) {
	l := withGroups(t, level.Sixth)
	l.ensureGroup(3)
	l.declare("q")
	nr := nodeRemover{cfg: &Config{Replicas: 3}, fsm: &fsm{state: l.s}}
	for alive, want := range map[bool][]uint64{true: {1, 2, 3}, false: {1}} {
		if got := idsOfGroups(nr.requiredGroups(map[string]bool{"a@1": alive})); !slices.Equal(got, want) {
			t.Errorf("with a running node (%t), the groups are %v, want %v", alive, got, want)
		}
	}
}
