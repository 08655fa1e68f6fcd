package meta

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/standby/pair"
	pb "github.com/warrenmq/warren/proto"
)

// timeline applies commands with a term and a time.
type timeline struct {
	*testing.T
	s    *state
	term uint64
	now  time.Time
}

func newTimeline(t *testing.T, at uint64) *timeline {
	l := &timeline{T: t, s: newState(), term: 2, now: time.Unix(1_800_000_000, 0)}
	l.register(0)
	l.do(&pb.MetaCommand{Body: &pb.MetaCommand_Raise{Raise: at}})
	l.do(&pb.MetaCommand{Body: &pb.MetaCommand_Form{Form: &pb.MetaForm{ClusterId: "c"}}})
	return l
}

func (l *timeline) do(c *pb.MetaCommand) topology.Result {
	l.Helper()
	c.Number = l.s.applied + 1
	e := &pb.MetaEntry{Batches: []*pb.MetaBatch{{Origin: "o", Epoch: 1, Commands: []*pb.MetaCommand{c}}}}
	out := l.s.applyLog(&raft.Log{Index: c.Number, Term: l.term, AppendedAt: l.now}, e, nil).results[0]
	must(l.T, out.err)
	return out.result
}

func (l *timeline) register(lastGroup uint64) {
	l.do(&pb.MetaCommand{Body: &pb.MetaCommand_Register{Register: &pb.MetaRegister{
		Node: &pb.MetaNode{Id: "a@1", Name: "a", Epoch: 1, Level: level.Known, LastGroup: lastGroup}}}})
}

func (l *timeline) define(c topology.Command) topology.Result {
	return l.do(&pb.MetaCommand{Body: &pb.MetaCommand_Topology{Topology: topology.EncodeCommand(c)}})
}

func (l *timeline) declare(name string) queue.ID {
	return l.define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: 1}}).Queue.ID
}

// restartAfter returns a copy that continues in a new term.
func (l *timeline) restartAfter(d time.Duration) *timeline {
	snapshot, err := l.s.snapshot()
	must(l.T, err)
	s, err := restoreState(snapshot, level.Known)
	must(l.T, err)
	next := &timeline{T: l.T, s: s, term: l.term + 1, now: l.now.Add(d)}
	next.register(0)
	return next
}

// issue draws a number from each counter.
func (l *timeline) issue() map[string]uint64 {
	numbers := map[string]uint64{
		"queue ID": uint64(l.declare("q")), "settings revision": l.s.topology.SettingsRevision(),
		"exchange serial": l.define(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Fanout}}).Exchange.Serial,
	}
	opened, _ := l.s.mqtt.Apply(&mqttstate.Batch{
		Header: mqttstate.Header{Limits: mqttstate.Limits{}.WithDefaults()}, Level: l.s.level,
		Commands: []mqttstate.Command{mqttstate.Open{Key: mqttstate.Key{VHost: "/", ClientID: "c"}, Connection: "c"}},
	}, func(string) bool { return true })
	numbers["MQTT generation"], numbers["MQTT publish number"] = opened[0].Result.Session.Generation, opened[0].Result.Session.NextNumber
	key := workerstate.Key{Kind: workerstate.Shovel, VHost: "/", Name: "s"}
	l.s.workers.Apply(l.s.topology, []workerstate.Command{{Action: workerstate.Assign, Key: key}})
	worker, _ := l.s.workers.Record(key)
	numbers["worker generation"] = worker.Owner.Generation
	return numbers
}

func TestCountersSkipTheNumbersOfAnAbandonedHistory(t *testing.T) {
	raise := func(l *timeline) *timeline {
		l.do(&pb.MetaCommand{Body: &pb.MetaCommand_Raise{Raise: level.Seventh}})
		return l
	}
	for name, copied := range map[string]func() *timeline{
		"a copy at level 7": func() *timeline { return newTimeline(t, level.Seventh) },
		"a copy at level 6": func() *timeline { return newTimeline(t, level.Sixth) },
		"counters ahead of the clock": func() *timeline {
			return newTimeline(t, level.Seventh).restartAfter(time.Hour).restartAfter(-time.Hour)
		},
	} {
		l := copied()
		abandoned, restored := raise(l.restartAfter(time.Minute)).issue(), raise(l.restartAfter(2*time.Minute))
		for counter, n := range restored.issue() {
			if n <= abandoned[counter] {
				t.Errorf("%s: the %s is %d, after %d in the abandoned history", name, counter, n, abandoned[counter])
			}
		}
		if id := queue.ID(abandoned["queue ID"]); !restored.s.topology.Skipped(id) {
			t.Errorf("%s: the abandoned queue %d is no orphan", name, id)
		}
	}
}

func TestCountersDoNotSkipBelowLevel7(t *testing.T) {
	if id := newTimeline(t, level.Sixth).restartAfter(time.Minute).declare("q"); id != 1 {
		t.Errorf("the first queue has the ID %d", id)
	}
}

func TestAStandbySkipsItsIDsOnlyWhenItsCopyEnds(t *testing.T) {
	set := func(l *timeline, role pair.Role) {
		next := *l.s.pair
		next.Role, next.Closed, next.Frozen, next.UsedIDs = role, role == pair.Standby, role == pair.Standby, int64(l.s.topology.UsedIDs())
		next.Epoch++
		next.CopyEpoch++
		encoded, err := json.Marshal(next)
		must(t, err)
		l.do(&pb.MetaCommand{Body: &pb.MetaCommand_SetPair{SetPair: encoded}})
	}
	for role, keeps := range map[pair.Role]bool{pair.Primary: true, pair.Standby: false} {
		l := newTimeline(t, level.Seventh)
		set(l, pair.Standby)
		if l = l.restartAfter(time.Minute); l.s.topology.LastID() != 0 {
			t.Errorf("a standby has skipped to the ID %d", l.s.topology.LastID())
		}
		if set(l, role); l.s.topology.LastID() == 0 || l.s.topology.Skipped(1) != keeps {
			t.Errorf("as a new %s: the last ID is %d, and queue 1 is an orphan: %t", role, l.s.topology.LastID(), !keeps)
		}
	}
}

func TestGroupsOfAnAbandonedHistoryKeepTheirIDsAndRecoveryEpochs(t *testing.T) {
	create := func(l *timeline, size, gap uint32) {
		l.do(&pb.MetaCommand{Body: &pb.MetaCommand_EnsureGroups{EnsureGroups: &pb.MetaEnsureGroups{
			Node: "a@1", Size: size, Gap: gap, Sets: []*pb.MetaReplicas{{Ids: []string{"a@1"}}}}}})
	}
	copied := newTimeline(t, level.Seventh)
	abandoned, l := copied.restartAfter(time.Minute), copied.restartAfter(2*time.Minute)
	create(abandoned, 1, 0)
	create(l, 1, 0)
	if a, b := abandoned.s.groups[1].Origin, l.s.groups[1].Origin; a == b || a == 0 {
		t.Errorf("two groups with the ID 1 have the origins %d and %d", a, b)
	}
	l.register(5)
	create(l, 2, 0)
	create(l, 3, 100)
	l.do(&pb.MetaCommand{Body: &pb.MetaCommand_SetReplicas{SetReplicas: &pb.MetaSetReplicas{Group: 5, Replicas: []string{"a@1"}, Term: peer.FirstTerm(2)}}})
	if ids, g := slices.Sorted(maps.Keys(l.s.groups)), l.s.groups[5]; !slices.Equal(ids, []uint64{1, 5, 6, 107}) || g.Life != 2 || g.Initial != nil {
		t.Errorf("the groups are %v, and the restored one is %+v", ids, g)
	}
	l.do(&pb.MetaCommand{Body: &pb.MetaCommand_Renew{Renew: &pb.MetaRenew{Group: 1, Life: 3, Heir: "a@1"}}})
	if epoch := l.s.groups[1].Life; epoch != 3 {
		t.Errorf("the recovery epoch is %d, want 3", epoch)
	}
}

func TestNewGroupsLeaveAGapForTheDiskOfAnUnseenNode(t *testing.T) {
	cfg := &Config{Self: Node{ID: "a"}, Members: func() []Member { return []Member{{ID: "b", Epoch: 2}} }}
	for other, want := range map[Node]bool{{ID: "b", Epoch: 2}: false, {ID: "b", Epoch: 1}: true, {ID: "c", Epoch: 2}: true} {
		if gap := groupGap(cfg, []Node{cfg.Self, other}); (gap > 0) != want {
			t.Errorf("with %s in epoch %d, the gap is %d", other.ID, other.Epoch, gap)
		}
	}
}

// The meta leader can create groups before a registration at level 7 has reported its disk, as after a revert to a cluster's first moments.
func TestNewGroupsSkipTheGroupsOnTheLeadersDisk(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		const onDisk = 4
		c.startThreeVoters(func(cfg *Config) { cfg.LastGroup = onDisk })
		eventually(t, time.Minute, "the node has groups", func() bool { return len(c.named("a").running().Groups()) > 0 })
		if first := c.named("a").running().Groups()[0]; first.ID <= onDisk {
			t.Errorf("a new group has the ID %d, which the node's disk has too", first.ID)
		}
	})
}
