package meta

import (
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/optional"
)

// completeTransport is everything that this package calls on its transport. peer.Transport documents the methods. Raft gets
// Config.Transport itself, because it looks for optional methods of its own.
type completeTransport interface {
	raft.Transport
	attacher
	leaderReporter
	earlySender
	commitStreamer
}

var _ completeTransport = (*peer.Transport)(nil)

// Another implementation of raft.Transport may have any of these parts.
type (
	attacher interface {
		Attach(*raft.Raft, raft.LogStore)
	}
	leaderReporter interface{ Leader() string }
	earlySender    interface{ SendEarly([]*raft.Log) }
	commitStreamer interface {
		CommitStream(raft.ServerID) *peer.CommitStream // nil if the transport has no streams
	}
)

func adaptTransport(t raft.Transport, r *atomic.Pointer[raft.Raft]) completeTransport {
	none := transportDefaults{r}
	return &adaptedTransport{
		t, optional.Or[attacher](t, none), optional.Or[leaderReporter](t, none), optional.Or[earlySender](t, none),
		optional.Or[commitStreamer](t, none),
	}
}

type adaptedTransport struct {
	raft.Transport
	attacher
	leaderReporter
	earlySender
	commitStreamer
}

type transportDefaults struct{ raft *atomic.Pointer[raft.Raft] }

func (transportDefaults) Attach(*raft.Raft, raft.LogStore)              {}
func (transportDefaults) SendEarly([]*raft.Log)                         {}
func (transportDefaults) CommitStream(raft.ServerID) *peer.CommitStream { return nil }

func (t transportDefaults) Leader() string {
	_, id := t.raft.Load().LeaderWithID()
	return string(id)
}
