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

// RetainedReader reads retained messages one page at a time.
type RetainedReader interface {
	// ReadRetained returns unexpired messages in topic order. The page reflects every update that was stored, through any
	// node, before the call.
	ReadRetained(ctx context.Context, q RetainedQuery) (RetainedPage, error)
}

// RetainedQuery selects a page of retained messages.
type RetainedQuery struct {
	VHost       string
	Filter      string // a valid filter, or "" for all topics
	From        string // the page has only topics that equal From or sort after it
	MaxMessages int    // at least 1
	MaxBytes    int64  // limit on the total size of the messages; even the first message must fit
	// After leaves out the messages up to this update number, if the store numbers its updates. It needs cluster level 7.
	After uint64
}

// RetainedPage is the result of a RetainedQuery. A page can be empty although more pages follow.
type RetainedPage struct {
	Messages []*Retained
	Next     string // the From of the next page, or "" after the last page
	// NeedBytes is set if the page is empty because its first message exceeds MaxBytes. It is the MaxBytes that the message
	// needs. The caller can therefore reserve memory before a large message is read.
	NeedBytes int64

	// Version is the number of the virtual host's latest update at the time of the read, and Newest is the highest update number among
	// Messages. The numbers increase with each update in a virtual host. Both fields are 0 if the store does not number its updates.
	Version, Newest uint64
	// Total is the number of the virtual host's messages, whatever the query. It includes expired messages that are not removed yet.
	Total uint64
}

// StateReader reads the retained messages that the meta group stores.
type StateReader struct {
	Store Store
	Now   func() time.Time
}

// ReadRetained implements RetainedReader.
func (r StateReader) ReadRetained(ctx context.Context, q RetainedQuery) (RetainedPage, error) {
	if err := r.Store.Sync(ctx); err != nil {
		return RetainedPage{}, err
	}
	var page RetainedPage
	var matches []*Retained
	r.Store.Read(func(s *State) {
		if topics := s.retained[q.VHost]; topics != nil {
			page.Total = uint64(topics.Len())
			page.Next = topics.Match(q.Filter, q.From, matchPiece, func(m *Retained) { matches = append(matches, m) })
		}
	})
	now, bytes := r.Now(), int64(0)
	for _, m := range matches {
		if m.Expired(now) {
			continue
		}
		bytes += int64(m.Size())
		if len(page.Messages) == q.MaxMessages || bytes > q.MaxBytes {
			page.Next = m.Topic
			if len(page.Messages) == 0 {
				page.NeedBytes = bytes
			}
			break
		}
		page.Messages = append(page.Messages, m)
	}
	return page, nil
}
