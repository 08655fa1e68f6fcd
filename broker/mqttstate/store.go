package mqttstate

import (
	"context"
	"iter"
	"time"
)

// Store is a node's access to the replicated State. It adds the Header to commands.
type Store interface {
	// Submit queues a command and never blocks. A node's commands are applied in the order submitted, each at most once. c
	// itself is not retained, but the Store may retain data that c points to.
	//
	// done may be nil. It is called once, possibly before Submit returns, and must not block. Callbacks run in order, except
	// that those for Open, Remove and Retain wait until the change is visible after a Sync on any node.
	//
	// After ErrUnavailable the outcome is unknown, but the command is never applied after a later one and is safe to repeat.
	// The Store itself retries Close until it is applied, and aborts an Open with an unknown outcome.
	Submit(c Command, done func(Result, error))
	// Apply submits a command and waits for its result. It aborts an Open if ctx ends first.
	Apply(ctx context.Context, c Command) (Result, error)
	// Sync blocks until Read reflects every Open, Remove and Retain that completed on any node before the call. It normally
	// needs no round trip.
	Sync(ctx context.Context) error
	// Read passes the local State to the callback under a read lock. The callback must not block or retain the State.
	Read(read func(*State))
	// Watch registers a callback that runs when a connection in this process loses its session. An eviction can arrive before
	// the result of the connection's Open. The callback must not block or call Apply or Watch.
	Watch(evicted func(Eviction))
	// AwaitWills blocks until the client has no pending will message.
	AwaitWills(ctx context.Context, k Key) error
}

// matchPiece is the number of topics that MatchRetained examines each time it takes the lock.
const matchPiece = 256

// MatchRetained iterates in topic order over the unexpired retained messages that match filter, which must be valid. The
// empty filter matches every topic. The iterator takes the Store's lock for one small batch at a time, and never holds it
// while yielding.
func MatchRetained(store Store, vhost, filter string, now time.Time) iter.Seq[*Retained] {
	return func(yield func(*Retained) bool) {
		var piece []*Retained
		for from, more := "", true; more; more = from != "" {
			piece = piece[:0]
			store.Read(func(s *State) {
				if topics := s.retained[vhost]; topics == nil {
					from = ""
				} else {
					from = topics.Match(filter, from, matchPiece, func(r *Retained) { piece = append(piece, r) })
				}
			})
			for _, r := range piece {
				if !r.Expired(now) && !yield(r) {
					return
				}
			}
		}
	}
}
