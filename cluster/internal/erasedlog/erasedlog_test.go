package erasedlog

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// logUpTo returns a log whose only configuration has one voter.
func logUpTo(t *testing.T, end position) *raft.InmemStore {
	store := raft.NewInmemStore()
	alone := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}})
	entries := []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: alone}}
	for i := uint64(2); i <= end.index; i++ {
		entries = append(entries, &raft.Log{Index: i, Term: end.term, Type: raft.LogNoop})
	}
	if err := store.StoreLogs(entries); err != nil {
		t.Fatal(err)
	}
	return store
}

func TestAReplicaThatReplaysItsOldLogDoesNotElectItself(t *testing.T) {
	for has, leads := range map[position]bool{{3, 5}: false, {2, 20}: false, {3, 10}: true, {4, 6}: true} {
		synctest.Test(t, func(t *testing.T) {
			var started atomic.Pointer[raft.Raft]
			stable, snapshots := &Guard{StableStore: raft.NewInmemStore(), Erased: true, Raft: started.Load}, raft.NewInmemSnapshotStore()
			for _, end := range []position{{3, 10}, {3, 2}} { // erased again before it had caught up
				if err := Record(stable, logUpTo(t, end), snapshots); err != nil {
					t.Fatal(err)
				}
			}
			conf := raft.DefaultConfig()
			conf.LocalID, conf.LogOutput = "a", io.Discard
			_, transport := raft.NewInmemTransport("a")
			r, err := raft.NewRaft(conf, &raft.MockFSM{}, logUpTo(t, has), stable, snapshots, transport)
			if err != nil {
				t.Fatal(err)
			}
			started.Store(r)
			time.Sleep(time.Minute)
			if got := r.State() == raft.Leader; got != leads {
				t.Errorf("with a log up to %+v, it leads: %t", has, got)
			}
			if err := r.Shutdown().Error(); err != nil {
				t.Error(err)
			}
		})
	}
}

// A replica can be a voter before it has caught up, so it must elect a candidate that lacks nothing.
func TestAnEmptyReplicaVotesAsItsErasedLogWould(t *testing.T) {
	g := &Guard{StableStore: raft.NewInmemStore(), Erased: true, Raft: func() *raft.Raft { return nil }}
	if g.CheckVote(9, 99) == nil {
		t.Error("it votes although the end of its erased log is unknown")
	}
	if err := Record(g, logUpTo(t, position{3, 10}), nil); err != nil {
		t.Fatal(err)
	}
	for candidate, wins := range map[position]bool{{3, 9}: false, {2, 20}: false, {3, 10}: true, {4, 6}: true} {
		if err := g.CheckVote(candidate.term, candidate.index); (err == nil) != wins {
			t.Errorf("a candidate at %+v gets %v", candidate, err)
		}
	}
	if err := errors.Join(Release(g), g.CheckVote(1, 1)); err != nil {
		t.Errorf("after Release: %v", err)
	}
}
