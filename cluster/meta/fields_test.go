package meta

import (
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/statefields"
)

func TestSnapshotCarriesEveryField(t *testing.T) {
	s := newState()
	s.applied, s.clusterID, s.expect, s.lastGroup, s.forgotten, s.imported = 9, "c", 3, 2, []string{"n"}, "digest"
	s.sessions, s.limits = statefields.Filled[sessions](), statefields.Filled[map[string]map[string]int64]()
	s.storePair(statefields.Filled[*pair.State]())
	n, g, u := statefields.Filled[Node](), statefields.Filled[GroupInfo](), statefields.Filled[auth.User]()
	s.nodes[n.ID], s.groups[g.ID], s.users[u.Name] = n, g, u
	s.removed = []GroupInfo{g}
	p, topic := statefields.Filled[auth.Permission](), statefields.Filled[auth.TopicPermission]()
	s.permissions.put(permissionKey(p), p)
	s.topics.put(topicKey(topic), topic)

	s.workers = statefields.Filled[*workerstate.State]()
	records, r := statefields.Field[map[workerstate.Key]workerstate.Record](s.workers, "records"), statefields.Filled[workerstate.Record]()
	clear(records)
	r.Key.Kind = workerstate.Shovel
	records[r.Key] = r

	_, err := s.topology.Apply(topology.DeclareVHost{VHost: topology.VHost{Name: "v"}})
	must(t, err)
	s.mqtt.Apply(&mqttstate.Batch{
		Header:   mqttstate.Header{Limits: mqttstate.Limits{}.WithDefaults()},
		Commands: []mqttstate.Command{mqttstate.Open{Key: mqttstate.Key{VHost: "v", ClientID: "c"}, Connection: "c"}},
	}, func(string) bool { return true })
	encoded := statefields.Views{ // their own packages compare their fields
		"meta.state.topology": func(s any) any { return s.(*state).topology.AppendSnapshot(nil) },
		"meta.state.mqtt":     func(s any) any { return s.(*state).mqtt.Snapshot() },
	}

	s.lineage.Note(1, 9, 1)
	snapshot, err := s.snapshot()
	must(t, err)
	restored, err := restoreState(snapshot, level.Known)
	must(t, err)
	w := statefields.NewWalker(t, statefields.Snapshot)
	w.Compare(w.Describe(restored, encoded), w.Describe(s, encoded))
	w.RequireCoverage()
}
