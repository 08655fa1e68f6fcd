//go:build system

package sim

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/statefields"
)

func TestBackupCarriesEveryField(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		w := statefields.NewWalker(p.T, statefields.Backup)
		source, copied := p.fieldsOf(p.east, w, true), p.fieldsOf(p.west, w, true)
		source.setEveryField()
		file := takeBackup(p.east.Machines[0], "", nil).Body.Bytes()
		want := source.metaGroup() + source.queueGroup()
		_, _, err := restoreNode{m: p.west.Machines[0]}.restore(p.T, file, restore.Options{})
		p.check(err)
		w.Compare(copied.metaGroup()+copied.queueGroup(), want)
		w.RequireCoverage()
	}, withOneGroup)
}

func TestStandbyCarriesEveryField(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		w := statefields.NewWalker(p.T, statefields.Standby)
		source, copied := p.fieldsOf(p.east, w, false), p.fieldsOf(p.west, w, false)
		p.followWithShift()
		source.setEveryField()
		p.catchUp()
		want, got := source.metaGroup()+source.queueGroup(), copied.metaGroup() // a promotion changes the MQTT sessions
		p.check(p.west.site.Switchover(p.Context()))                            // only the last round has the claims
		w.Compare(got+copied.queueGroup(), want)
		w.RequireCoverage()
	}, withOneGroup)
}

func withOneGroup(r *regions) { r.east.groupsPerNode, r.west.groupsPerNode = 1, 1 }

// nodeFields reads and writes the replicated state of a cluster with one node and one queue group.
type nodeFields struct {
	pairTest
	cluster   region
	meta      *meta.Meta
	mqtt      mqttstate.Store
	walker    *statefields.Walker
	forBackup bool
}

func (p pairTest) fieldsOf(c region, w *statefields.Walker, forBackup bool) nodeFields {
	n := c.Machines[0].Node()
	return nodeFields{p, c, statefields.Field[*meta.Meta](n, "cluster.Meta"), n.MQTTState(), w, forBackup}
}

func (f nodeFields) group() *group.Group {
	groups := f.cluster.Machines[0].Node().Replicas()
	if len(groups) != 1 {
		f.Fatalf("the node has %d queue groups", len(groups))
	}
	return groups[0]
}

// views translates the values whose form differs between clusters.
func (f nodeFields) views() statefields.Views {
	queues, exchanges := make(map[queue.ID]string), make(map[uint64]string)
	f.meta.View(func(t *topology.Topology) {
		for _, c := range t.Contents() {
			switch c.Kind {
			case topology.QueueAdded:
				queues[c.Queue.ID] = c.Queue.Name
			case topology.ExchangeAdded:
				exchanges[c.Exchange.Serial] = c.Exchange.Name
			}
		}
	})
	views := statefields.Views{
		"ident.ID":              func(id any) any { return queues[*id.(*queue.ID)] },
		"queue.window.exchange": func(w any) any { return exchanges[statefields.Field[uint64](w, "exchange")] },
	}
	if f.forBackup {
		views["topology.Pause"] = func(p any) any { return *p.(*topology.Pause) != 0 } // a restore pauses links for a reason of its own
		views["auth.User.HashingAlgorithm"] = func(u any) any { return cmp.Or(u.(*auth.User).HashingAlgorithm, "rabbit_password_hashing_sha256") }
		number := func(n uint64) uint64 { return mqttstate.RestoredStamp(queue.ProducerID{}, n).Number }
		views["ident.ProducerID"] = func(id any) any { return mqttstate.RestoredStamp(*id.(*queue.ProducerID), 0).Producer }
		views["mqttstate.Inbound.Number"] = func(in any) any { return number(in.(*mqttstate.Inbound).Number) }
		views["queue.producer.numbers"] = func(p any) any {
			var numbers []uint64
			for _, n := range statefields.Field[[]uint64](p, "numbers") {
				numbers = append(numbers, number(n))
			}
			return numbers
		}
	}
	return views
}

// metaGroup describes the meta group, with the MQTT flows and retained messages that the queue group holds for it.
func (f nodeFields) metaGroup() (d statefields.Description) {
	views, retained := f.views(), slices.Collect(mqttstate.MatchRetained(f.mqtt, "/", "", time.Now()))
	var flows []queue.FlowRecord
	f.group().Locked(func(s *queue.State) { flows = s.UnfinishedFlows(queue.ProducerID{}, 1<<20).Records })
	views["mqttstate.State.retained"] = func(any) any { return retained }
	views["mqttstate.Session"] = func(p any) any {
		s := p.(*mqttstate.Session).Clone()
		if i := slices.IndexFunc(flows, func(r queue.FlowRecord) bool { return r.Producer == s.Producer }); i >= 0 {
			s.LoadFlows(&flows[i])
		}
		return *s
	}
	views["meta.state.users"] = func(s any) any {
		users := maps.Clone(statefields.Field[map[string]auth.User](s, "users"))
		delete(users, "guest") // each cluster keeps its own default user
		return users
	}
	f.meta.View(func(*topology.Topology) { d = f.walker.Describe(statefields.Field[any](f.meta, "fsm.state"), views) })
	return d
}

func (f nodeFields) queueGroup() statefields.Description {
	var snapshot []byte // messages cannot be read under the group's lock
	f.group().Locked(func(s *queue.State) { snapshot = s.AppendSnapshot(nil) })
	s, err := queue.RestoreState(snapshot)
	f.check(err)
	read := func(it *queue.Item) any {
		m, _, err := f.group().Message(it.Ref)
		f.check(err)
		it.Modification.ApplyTo(&m)
		return m
	}
	views := f.views()
	views["queue.Item.Ref"] = func(it any) any { return read(it.(*queue.Item)) }
	views["queue.ScheduledItem.Ref"] = func(it any) any { return read(&queue.Item{Ref: it.(*queue.ScheduledItem).Ref}) }
	views["queue.Queue.mark"] = func(p any) any { // a leader takes back the part that it has not delivered
		q := p.(*queue.Queue)
		return min(q.Mark(), q.NextSeq()-1)
	}
	// TestMirrorCarriesEveryField compares the rest of this record.
	views["queue.Queue.restored"] = func(q any) any { return q.(*queue.Queue).RestoreProgress().Backup }
	if f.forBackup {
		maps.Copy(views, asRestored())
	}
	for _, name := range []string{"unlimited", "limited"} { // makes Queue.bytes depend on the sizes of runs and messages
		ack := queue.Settle{Queue: f.id(name), Kind: queue.Ack, Ranges: []queue.Range{{First: 1, Last: 1}}, Bytes: queue.UnknownBytes}
		s.Apply(queue.Entry{Commands: []queue.Command{ack}})
	}
	return f.walker.Describe(s, views)
}

// asRestored describes a queue as a restore leaves it.
func asRestored() statefields.Views {
	return statefields.Views{
		"queue.Queue.next": func(p any) any { // an empty queue starts again at 1, and the test's other queues have no gaps that a restore closes
			q := p.(*queue.Queue)
			return cmp.Or(min(q.Messages(), 1)*q.NextSeq(), 1)
		},
		"queue.Queue.bytes": func(p any) any {
			if q := p.(*queue.Queue); !q.Settings().Stream { // a restored stream counts only the bodies
				return q.Bytes()
			}
			return nil
		},
		"queue.Queue.List()": func(p any) any {
			q := p.(*queue.Queue)
			items := q.List(nil, 0, math.MaxInt)
			for i, it := range items {
				items[i].Delivered = it.Delivered || it.Seq <= q.Mark() || it.Returned > 0
			}
			return items
		},
		"queue.DeadLetter.Item": func(d any) any {
			it := d.(*queue.DeadLetter).Item
			it.Seq = 0
			return it
		},
	}
}
