package meta

import (
	"errors"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	pb "github.com/warrenmq/warren/proto"
)

func startAtLevel5(t *testing.T, c *simCluster) []*simNode {
	nodes := c.addAll(knows(level.Fifth), "a", "b", "c")
	c.awaitLevel(t, level.Fifth)
	return nodes
}

func changePair(t *testing.T, m *Meta, change func(*pair.State)) pair.State {
	t.Helper()
	p, err := standby.Update(t.Context(), m.Pair(), func(p *pair.State) error { change(p); return nil })
	must(t, err)
	return p
}

func makeStandby(t *testing.T, m *Meta) pair.State {
	return changePair(t, m, func(p *pair.State) {
		p.ID, p.Role, p.Generation, p.Closed, p.Frozen, p.Epoch = "pair", pair.Standby, 1, true, true, p.Epoch+1
		p.Peer, p.LocalUsers = pair.Peer{Name: "east", URLs: []string{"https://east"}}, []string{"guest", "admin", "absent"}
	})
}

func snapshotAndRestore(t *testing.T, m *Meta) *state {
	t.Helper()
	taken, err := m.fsm.Snapshot()
	must(t, err)
	b, err := taken.(pendingSnapshot).encode()
	must(t, err)
	s, err := restoreState(b, level.Fifth)
	must(t, err)
	return s
}

func TestPairNeedsLevel5(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.addAll(knows(level.Fourth), "a", "b", "c")
		c.awaitLevel(t, level.Fourth)
		m := nodes[0].running()
		if _, err := m.Pair().Set(t.Context(), pair.State{Role: pair.Primary}); err == nil || snapshotAndRestore(t, m).pair.Version != 0 {
			t.Fatalf("a pair was stored at level 4: %v", err)
		}
	})
}

func TestPairStoreComparesAndSets(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := startAtLevel5(t, c)
		m, other := nodes[0].running(), nodes[1].running()
		var calls atomic.Int64
		other.Pair().Watch(func() { calls.Add(1) })
		old := makeStandby(t, m)
		p := changePair(t, m, func(p *pair.State) { p.Epoch++ })
		revision, wrongShift := other.Mirror().Revision(), p
		wrongShift.CopyEpoch, wrongShift.UsedIDs = p.Epoch, 5
		_, stale := m.Pair().Set(t.Context(), old)
		_, shifted := m.Pair().Set(t.Context(), wrongShift)
		for i, err := range []error{stale, shifted, m.Pair().SetProgress(t.Context(), old, pair.Progress{})} {
			if !errors.Is(err, pair.ErrChanged) {
				t.Errorf("write %d: %v", i, err)
			}
		}
		p.Progress = pair.Progress{Point: time.Unix(9, 0).UTC(), RecoveryEpochs: map[uint64]uint64{0: 1 << 63}}
		must(t, m.Pair().SetProgress(t.Context(), p, p.Progress))
		got, err := other.Pair().Current(t.Context())
		must(t, err)
		restored := snapshotAndRestore(t, other)
		if !reflect.DeepEqual(got, p) || !reflect.DeepEqual(*restored.pair, p) || restored.topology.Closed() == nil {
			t.Errorf("stored %+v, restored %+v, want %+v", got, restored.pair, p)
		}
		if calls.Load() != 2 || other.Mirror().Revision() != revision {
			t.Errorf("the progress counted as a change: %d calls", calls.Load())
		}
	})
}

func TestStandbyRefusesChanges(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		m, ctx := startAtLevel5(t, c)[0].running(), t.Context()
		define := func(c topology.Command) error { _, err := m.Apply(ctx, c); return err }
		must(t, define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "durable", Durable: true, Group: 1}}))
		revision := m.Mirror().Revision()
		must(t, define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "transient",
			Home: m.cfg.Self.ID, HomeEpoch: m.cfg.Self.Epoch}}))
		if m.Mirror().Revision() != revision {
			t.Error("a transient queue changed the revision")
		}
		makeStandby(t, m)
		_, mqtt := m.MQTT().Apply(ctx, mqttstate.Expire{})
		for i, err := range []error{
			define(declare("new")), define(topology.DeleteQueue{VHost: "/", Name: "durable"}), define(topology.DeleteVHost{Name: "/"}),
			m.PutUser(ctx, auth.User{Name: "eve"}), mqtt, m.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Workers{}}).err,
		} {
			if !errors.Is(err, standby.ErrConflict) || !errors.Is(err, topology.ErrPreconditionFailed) ||
				!strings.Contains(err.Error(), "'east' at https://east") {
				t.Errorf("change %d: %v", i, err)
			}
		}
		must(t, define(topology.DeleteQueue{VHost: "/", Name: "transient"}))
		must(t, m.PutUser(ctx, auth.User{Name: "admin"}))
	})
}

func TestNonDurableExchangesSurviveRestartsOfAStandby(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := startAtLevel5(t, c)
		restart := func() {
			c.stopAll()
			for _, n := range nodes {
				n.start()
			}
			c.awaitLevel(t, level.Fifth)
		}
		exists := func() (ok bool) {
			must(t, nodes[0].running().Current(t.Context()))
			nodes[0].running().View(func(top *topology.Topology) { ok = top.Exchange("/", "x") != nil })
			return ok
		}
		x := topology.Exchange{VHost: "/", Name: "x", Type: topology.Fanout}
		_, err := nodes[0].running().Apply(t.Context(), topology.DeclareExchange{Exchange: x})
		must(t, err)
		makeStandby(t, nodes[0].running())
		restart()
		changePair(t, nodes[0].running(), func(p *pair.State) {
			p.Role, p.Generation, p.Closed, p.Frozen, p.Epoch = pair.Primary, 2, false, false, p.Epoch+1
		})
		must(t, nodes[1].stop())
		nodes[1].start()
		c.awaitLevel(t, level.Fifth)
		if !exists() {
			t.Fatal("the exchange was dropped")
		}
		restart()
		eventually(t, time.Minute, "a restart of the new primary drops the exchange", func() bool { return !exists() })
	})
}

func TestMirrorCopiesUsersAndKeepsLocalOnes(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		m, ctx := startAtLevel5(t, c)[0].running(), t.Context()
		admin, ann := auth.User{Name: "admin", Tags: []string{"administrator"}}, auth.User{Name: "ann", PasswordHash: []byte("a")}
		may := func(user, vhost string) auth.Permission { return auth.Permission{User: user, VHost: vhost, Read: "r"} }
		must(t, errors.Join(m.PutUser(ctx, admin), m.PutUser(ctx, auth.User{Name: "eve"}), m.SetPermission(ctx, may("admin", "/"))))
		guest, _ := m.User("guest")
		old := makeStandby(t, m)
		p := changePair(t, m, func(p *pair.State) { p.Epoch++ })
		topics := []auth.TopicPermission{{User: "ann", VHost: "/"}, {User: "ann", VHost: "/", Exchange: "x"}}
		primary := Access{
			Users:       []auth.User{{Name: "absent"}, ann, {Name: "guest"}},
			Permissions: []auth.Permission{may("absent", "/"), may("ann", "/"), may("ann", "later"), may("guest", "/")},
			Topics:      topics, Limits: map[string]map[string]int64{"ann": {MaxChannels: 1}},
		}
		stale := m.proposer.propose(ctx, &pb.MetaCommand{FollowerEpoch: old.Epoch, Body: &pb.MetaCommand_DeleteUser{DeleteUser: "eve"}}).err
		if err := m.Mirror().ApplyAccess(ctx, old, primary); !errors.Is(err, pair.ErrChanged) || !errors.Is(stale, pair.ErrChanged) {
			t.Fatalf("an earlier follower got %v and %v", err, stale)
		}
		must(t, m.Mirror().ApplyAccess(ctx, p, primary))
		primary.Topics = topics[1:]
		must(t, m.Mirror().ApplyAccess(ctx, p, primary))
		want := Access{Users: []auth.User{admin, ann, guest}, Topics: topics[1:], Limits: primary.Limits,
			Permissions: []auth.Permission{may("admin", "/"), may("ann", "/"), may("guest", "/")}}
		e := m.Mirror().Export()
		must(t, m.Mirror().ApplyAccess(ctx, p, primary))
		if !reflect.DeepEqual(e.Access, want) || m.Mirror().Revision() != e.Revision {
			t.Fatalf("got %+v, want %+v and no further change", e.Access, want)
		}
	})
}

func TestMirroredDeletionOfAVHostRevokesItsPermissions(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := startAtLevel5(t, c)
		m, primary := nodes[0].running(), topology.New()
		_, err := primary.Apply(topology.DeleteVHost{Name: "/"})
		must(t, err)
		own, err := m.Mirror().Definitions()
		must(t, err)
		batches, _, err := topology.PlanMirror(own, primary, topology.MirrorOptions{Remove: true})
		must(t, err)
		must(t, m.Mirror().ApplyDefinitions(t.Context(), makeStandby(t, m), batches))
		if s := snapshotAndRestore(t, nodes[1].running()); len(s.topology.VHosts())+len(s.permissions.values) > 0 {
			t.Fatalf("virtual hosts %v, permissions %v", s.topology.VHosts(), s.permissions.values)
		}
	})
}
