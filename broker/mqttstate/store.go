package mqttstate

import (
	"context"
	"iter"
	"time"
)

// Store is a node's access to the replicated State. It adds the Header to commands.
type Store interface {
	// Submit queues a command and never blocks. A node's commands are applied in the order of the calls, each at
	// most once. c is not retained, but the Store may keep what it points to.
	//
	// done may be nil. It is called once, possibly before Submit returns, and must not block. Calls are in order,
	// except that Open, Remove and Retain complete later, when Sync on any node would show them.
	//
	// After ErrUnavailable the outcome is unknown, but the command is never applied after a later one and is safe
	// to repeat. The Store itself retries Close until it is applied, and aborts an Open with an unknown outcome.
	Submit(c Command, done func(Result, error))
	// Apply submits a command and waits for its result. It aborts an Open if ctx ends first.
	Apply(ctx context.Context, c Command) (Result, error)
	// Sync returns when Read shows every Open, Remove and Retain that completed on any node before the call.
	// It normally needs no round trip.
	Sync(ctx context.Context) error
	// Read calls read with the local copy while holding a read lock. read must not block or keep the State.
	Read(read func(*State))
	// Watch registers a callback for the connections of this process that lose their sessions. An eviction can
	// arrive before the result of the connection's Open. evicted must not block or call Apply or Watch.
	Watch(evicted func(Eviction))
	// AwaitWills returns when the client has no pending will.
	AwaitWills(ctx context.Context, k Key) error
}

// matchPiece is how many topics MatchRetained examines under one lock.
const matchPiece = 256

// MatchRetained iterates in topic order over the retained messages that match a valid filter and have not expired at
// now. The empty filter matches every topic. It holds the Store's lock for one short piece at a time, and never
// while it yields.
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
