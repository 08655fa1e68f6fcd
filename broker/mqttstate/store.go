package mqttstate

import (
	"context"
	"iter"
	"time"
)

// Store gives a node access to the replicated State. The Store adds the Header to submitted commands.
type Store interface {
	// Submit queues a command and never blocks. A node's commands are applied in submission order, each at most once. The Store does not
	// retain c, but may retain data referenced by c.
	//
	// The done callback is optional and must not block. It is called once, possibly before Submit returns. Callbacks run in order, with one
	// exception: for Open, Remove and Retain, the callback is delayed until every node would see the change after a Sync.
	//
	// ErrUnavailable means that the outcome is unknown. The command is safe to repeat, and is never applied after a later command. The
	// Store automatically retries a Close until it is applied. It aborts an Open if the outcome is unknown.
	Submit(c Command, done func(Result, error))
	// Apply submits a command and waits for its result. If ctx is done before an Open completes, the Open is aborted.
	Apply(ctx context.Context, c Command) (Result, error)
	// Sync is a read barrier. If an Open, Remove or Retain completed on any node before the call, Read reflects it once Sync returns. Sync
	// normally needs no round trip.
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
//
// If the Store is a RetainedReader, a failed read ends the iteration early. Use AllRetained to get the error.
func MatchRetained(store Store, vhost, filter string, now time.Time) iter.Seq[*Retained] {
	if _, ok := store.(RetainedReader); !ok {
		return matchInState(store, vhost, filter, now)
	}
	return func(yield func(*Retained) bool) {
		for r, err := range AllRetained(context.Background(), store, vhost, filter, func() time.Time { return now }) {
			if err != nil || (!r.Expired(now) && !yield(r)) {
				return
			}
		}
	}
}

func matchInState(store Store, vhost, filter string, now time.Time) iter.Seq[*Retained] {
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
