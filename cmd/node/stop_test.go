package node

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log/stable"
)

// gatedVotes is a hard state store that blocks a queue group's election just before the new term is written.
type gatedVotes struct {
	Stable
	reached func()
	open    chan struct{}
}

func (g gatedVotes) Group(id uint64) raft.StableStore { return gatedTerm{g.Stable.Group(id), g} }

type gatedTerm struct {
	raft.StableStore
	gate gatedVotes
}

func (g gatedTerm) SetUint64(key []byte, value uint64) error {
	if string(key) == "CurrentTerm" && value > 1 {
		g.gate.reached()
		<-g.gate.open
	}
	return g.StableStore.SetUint64(key, value)
}

// watchedFolder signals the last step of shutdown, the release of the data directory.
type watchedFolder struct {
	Identity
	released chan struct{}
}

func (w watchedFolder) Close() error {
	defer close(w.released)
	return w.Identity.Close()
}

// Raft panics if a store fails, so the stores must stay open while a replica is still running after the shutdown timeout.
func TestStoresStayOpenUntilRaftStopsEvenIfShutdownTimesOut(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	electing, open, released := make(chan struct{}), make(chan struct{}), make(chan struct{})
	var node *Node
	err := Run(ctx, Config{
		Name: "n", DataDir: t.TempDir(), Expect: 1, Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0", Peer: "127.0.0.1:0",
		Logger: slog.New(slog.DiscardHandler), StopTimeout: time.Nanosecond,
		World: World{
			NoControl: true, Segments: 1 << 20,
			Identity: func(dir, name string) (Identity, error) {
				f, err := OpenDataDir(dir, name)
				return watchedFolder{f, released}, err
			},
			Stable: func(path string, stall time.Duration) (Stable, error) {
				s, err := stable.Open(path, stall)
				return gatedVotes{s, sync.OnceFunc(func() { close(electing) }), open}, err
			},
			Ready: func(n *Node) {
				node = n
				<-electing
				stop()
			},
		},
	})
	if err == nil || !strings.Contains(err.Error(), "did not stop in time") {
		t.Errorf("Run returned %v, want a timeout", err)
	}
	if node == nil {
		t.FailNow()
	}
	const unusedGroup = 1 << 20
	if err := node.log.DropGroup(unusedGroup); err != nil {
		t.Errorf("the log is not writable while Raft runs: %v", err)
	}
	select {
	case <-released:
		t.Error("the data directory was released while Raft runs")
	default:
	}
	close(open)
	<-released
}
