package peer

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/internal/budget"
)

// uncachedLog acts like a log that has all its entries only on disk.
type uncachedLog struct{ *raft.InmemStore }

func (uncachedLog) IsMonotonic() bool { return false }

func (l uncachedLog) Measure(index uint64) (term uint64, size int, ok bool) {
	var e raft.Log
	err := l.GetLog(index, &e)
	return e.Term, len(e.Data), err == nil
}

func TestALaggingFollowerGetsLargeEntriesWithinTheMemoryBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		join := func(id string) *member {
			n := startNode(t, network, id, 1, func(_ *Identity, _ *ServerConfig, _ *ConnsConfig, c *TransportsConfig) { c.Memory = budget.New(1) })
			return startMember(t, n, 1, voters, raft.NewInmemStore())
		}
		leader := awaitLeader(t, []*member{join(voters[0]), join(voters[1])})
		want := [][]byte{{1}, bytes.Repeat([]byte{2}, chunkBytes), {3}}
		for _, data := range want {
			must(t, leader.raft.Apply(data, 0).Error())
		}
		late := join(voters[2])
		loading, receiving := leader.transports.loading, late.transports.receiving
		const other = 1 << 30 // so large that its turn lasts for the whole test
		endLoading, err := loading.Reserve(t.Context(), other)
		must(t, err)
		endReceiving, err := receiving.Reserve(t.Context(), other)
		must(t, err)

		time.Sleep(3 * time.Second)
		loading.Release(other, endLoading)
		time.Sleep(3 * time.Second)
		if late.fsm.count() > 1 {
			t.Error("the follower stored the large entry without memory for it")
		}
		receiving.Release(other, endReceiving)
		await(t, "the follower catches up", 5*time.Second, func() bool { return late.fsm.count() == len(want) })
		if !slices.EqualFunc(late.fsm.applied, want, bytes.Equal) {
			t.Error("the follower applied other data than the leader")
		}
		await(t, "the memory is released", time.Second, func() bool { return loading.Held()+receiving.Held() == 0 })
	})
}

func TestRaftGetsPlaceholdersOnlyForAppliedEntries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader := awaitLeader(t, cluster(t, memconn.New()))
		time.Sleep(time.Second)
		store, applied, data := raft.NewInmemStore(), leader.raft.AppliedIndex(), make([]byte, requestBytes)
		must(t, store.StoreLogs([]*raft.Log{{Index: applied, Data: data}, {Index: applied + 1, Data: data}}))
		entries := leader.transport.WithPlaceholders(uncachedLog{store})
		var old, next raft.Log
		must(t, entries.GetLog(applied, &old))
		must(t, entries.GetLog(applied+1, &next))
		if old.Type != logPlaceholder || checkEntry(&old) == nil || len(next.Data) != len(data) {
			t.Errorf("the applied entry has the type %v, and the next entry has %d bytes", old.Type, len(next.Data))
		}
		if parts := splitAppend(&raft.AppendEntriesRequest{Entries: []*raft.Log{&old, &old}}); len(parts) != 2 {
			t.Errorf("two large entries are sent in %d parts", len(parts))
		}
	})
}
