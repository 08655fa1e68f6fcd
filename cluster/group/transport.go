package group

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/optional"
)

// completeTransport is everything that a replica and its Raft instance need from their transport. peer.Transport documents the methods.
type completeTransport interface {
	Transport
	transportParts
}

type transportParts interface {
	raft.WithClose
	raft.WithPreVote
	countingTransport
	placeholderTransport
	turnTransport
	commitLearner
	stampedTransport
}

// A node's Transport embeds a peer.Transport, and adds only LastIndex.
var _ transportParts = (*peer.Transport)(nil)

// Another implementation of Transport may have any of these parts.
type (
	countingTransport    interface{ CountReceived(bytes int) }
	placeholderTransport interface {
		WithPlaceholders(peer.MeasuredLog) raft.LogStore
	}
	turnTransport interface {
		AwaitPayloadTurn(serverID string) (endTurn func(), err error)
	}
	commitLearner interface {
		LearnCommit(ctx context.Context, term, index uint64) error
	}
	stampedTransport interface{ SetRecoveryStamp(stamp uint64) }
)

func adaptTransport(t Transport) completeTransport {
	if complete, ok := t.(completeTransport); ok {
		return complete
	}
	var none transportDefaults
	return &adaptedTransport{
		t, optional.Or[raft.WithClose](t, none), optional.Or[raft.WithPreVote](t, none), optional.Or[countingTransport](t, none),
		optional.Or[placeholderTransport](t, none), optional.Or[turnTransport](t, none), optional.Or[commitLearner](t, none),
		optional.Or[stampedTransport](t, none),
	}
}

type adaptedTransport struct {
	Transport
	raft.WithClose
	raft.WithPreVote
	countingTransport
	placeholderTransport
	turnTransport
	commitLearner
	stampedTransport
}

type transportDefaults struct{}

func (transportDefaults) Close() error                                      { return nil }
func (transportDefaults) CountReceived(int)                                 {}
func (transportDefaults) SetRecoveryStamp(uint64)                           {}
func (transportDefaults) WithPlaceholders(l peer.MeasuredLog) raft.LogStore { return l }
func (transportDefaults) AwaitPayloadTurn(string) (func(), error)           { return func() {}, nil }
func (transportDefaults) LearnCommit(context.Context, uint64, uint64) error { return nil }

// RequestPreVote lets the real election start at once. Raft does the same for a peer that does not support pre-votes.
func (transportDefaults) RequestPreVote(_ raft.ServerID, _ raft.ServerAddress, r *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	resp.Term, resp.Granted = r.Term, true
	return nil
}
