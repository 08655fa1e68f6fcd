package cluster

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/transient"
)

func TestAnOrphanIsNeitherDroppedNorPending(t *testing.T) {
	const deleted, orphan, held, withoutSettings = 1, 2, 3, 4
	m, log := definedHere{topology.New()}, transient.NewLog(1<<20, func([]queue.ID) {})
	r := newReconciler(7, leader.EdgeID{}, m, log, nil, slog.New(slog.DiscardHandler))
	do := func(commands ...queue.Command) {
		log.Propose(queue.EncodeCommands(commands...), func(_ []queue.Result, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	settings := queue.Settings{VHost: "/", Name: "q"}
	do(queue.Configure{Queue: deleted, Settings: settings}, queue.Configure{Queue: orphan, Settings: settings},
		queue.Configure{Queue: held, Settings: settings}, queue.Relocate{Queue: held, Number: 1, Step: queue.Hold},
		queue.Renew{Queue: withoutSettings, Life: 1})
	for _, c := range []topology.Command{
		topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Group: 7}}, topology.DeleteQueue{VHost: "/", Name: "q"},
	} {
		if _, err := m.t.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	r.findOrphans() // a leader can make its pass before its node has applied the skip
	m.t.SkipCounters(func(n uint64) uint64 { return n + 100 })
	m.t.SkipIDs(true)

	if p := r.differences(time.Now()); !slices.Equal(p.forget, []queue.ID{deleted}) {
		t.Errorf("the reconciler drops %v, want only the deleted queue", p.forget)
	}
	if step, _ := r.relocator.next(held); step != nil {
		t.Error("the relocator drops a held orphan")
	}
	do(queue.Forget{Queue: deleted})
	if ids := r.orphanIDs(); !slices.Equal(ids, []queue.ID{orphan, held, withoutSettings}) || r.hasPendingQueues() {
		t.Errorf("the orphans are %v, and cause a full pass: %t", ids, r.hasPendingQueues())
	}
}
