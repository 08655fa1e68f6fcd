// Package transport supplies defaults for the optional methods of the meta group's Raft transport.
package transport

import (
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/optional"
)

// Complete is everything that the meta group calls on its transport. peer.Transport documents the methods. Raft gets
// the original transport, because it looks for optional methods of its own.
type Complete interface {
	raft.Transport
	attacher
	leaderReporter
	earlySender
	commitStreamer
}

var _ Complete = (*peer.Transport)(nil)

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

// Adapt adds the methods that t lacks.
func Adapt(t raft.Transport, r *atomic.Pointer[raft.Raft]) Complete {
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
