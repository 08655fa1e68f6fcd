package firstelection

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestOnlyANewGroupOfOneElectsAtOnce(t *testing.T) {
	self, other := raft.Server{ID: "a", Address: "a"}, raft.Server{ID: "b", Address: "b", Suffrage: raft.Nonvoter}
	for name, c := range map[string]struct {
		servers []raft.Server
		term    uint64
		want    raft.RaftState
	}{
		"new and alone":    {[]raft.Server{self}, 1, raft.Leader},
		"with a non-voter": {[]raft.Server{self, other}, 1, raft.Follower},
		"in a later term":  {[]raft.Server{self}, 2, raft.Follower},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				check := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				conf := raft.DefaultConfig()
				conf.LocalID, conf.LogOutput = self.ID, io.Discard
				store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
				_, transport := raft.NewInmemTransport(self.Address)
				check(raft.BootstrapCluster(conf, store, store, snapshots, transport, raft.Configuration{Servers: c.servers}))
				check(store.SetUint64([]byte("CurrentTerm"), c.term))
				r, err := raft.NewRaft(conf, &raft.MockFSM{}, store, store, snapshots, transport)
				check(err)
				before := r.ReloadableConfig()
				check(Start(r))
				synctest.Wait()
				if r.State() != c.want || r.ReloadableConfig() != before {
					t.Errorf("state %v with %+v, want %v with %+v", r.State(), r.ReloadableConfig(), c.want, before)
				}
				check(r.Shutdown().Error())
			})
		})
	}
}
