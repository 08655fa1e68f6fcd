package termguard

import (
	"errors"
	"io"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// failingDisk is a stable store that fails to store any term after the first.
type failingDisk struct{ raft.StableStore }

func (d failingDisk) SetUint64(key []byte, value uint64) error {
	if value > 1 {
		return syscall.EIO
	}
	return d.StableStore.SetUint64(key, value)
}

func TestRaftStopsWithoutEnteringATermThatItCannotStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conf, memory, snapshots := raft.DefaultConfig(), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		conf.LocalID, conf.LogOutput = "a", io.Discard
		address, transport := raft.NewInmemTransport("a")
		alone := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: address}}}
		if err := raft.BootstrapCluster(conf, memory, memory, snapshots, transport, alone); err != nil {
			t.Fatal(err)
		}
		failed := make(chan error, 1)
		store := &Store{StableStore: failingDisk{memory}, Failed: func(err error) { failed <- err }}
		r, err := raft.NewRaft(conf, new(raft.MockFSM), memory, store, snapshots, transport)
		if err != nil {
			t.Fatal(err)
		}
		store.Arm()
		if err := <-failed; !errors.Is(err, syscall.EIO) {
			t.Errorf("reported %v, want EIO", err)
		}
		if err := r.Shutdown().Error(); err != nil || r.CurrentTerm() != 1 {
			t.Errorf("Shutdown returned %v in term %d, want nil in term 1", err, r.CurrentTerm())
		}
	})
}
