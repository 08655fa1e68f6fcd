package meta

import (
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowFSM applies one entry per second.
type slowFSM struct{ raft.FSM }

func (slowFSM) Apply(*raft.Log) any {
	time.Sleep(time.Second)
	return nil
}

// A call that commits while the node is stopping must still return. If it hung, the shutdown would wait for its caller forever.
func TestPendingCallsCompleteWhenRaftStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		addr, transport := raft.NewInmemTransport("")
		conf := raft.DefaultConfig()
		conf.LocalID, conf.LogOutput = "self", io.Discard
		self := raft.Configuration{Servers: []raft.Server{{ID: "self", Address: addr}}}
		must(t, raft.BootstrapCluster(conf, store, store, snapshots, transport, self))
		r, err := raft.NewRaft(conf, slowFSM{}, store, store, snapshots, transport)
		if err != nil {
			t.Fatal(err)
		}
		<-r.LeaderCh()
		var c calls
		var callers sync.WaitGroup
		callers.Go(func() { c.do(func() raft.Future { return r.Apply(nil, 0) }) })
		for range 30 {
			time.Sleep(10 * time.Millisecond)
			callers.Go(func() {
				if err := c.do(func() raft.Future { return r.Barrier(0) }); err != nil {
					t.Errorf("a barrier: %v", err)
				}
			})
		}
		synctest.Wait()
		c.end()
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
		callers.Wait()
		if err := c.do(func() raft.Future { return r.Barrier(0) }); err != raft.ErrRaftShutdown {
			t.Errorf("a barrier after the end: %v, want %v", err, raft.ErrRaftShutdown)
		}
	})
}
