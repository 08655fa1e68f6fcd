package leader

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// SearchPart is one of the lists in which a queue keeps messages. Each list has its own numbering.
type SearchPart uint8

// A search reads the parts in the order in which a message passes through them, so it cannot miss a message that moves on meanwhile.
// The values are sent between nodes and must not change.
const (
	SearchScheduled SearchPart = iota
	SearchQueued
	SearchDeadLetters
	SearchDone
)

// SearchCursor is the position of a search in a queue. The zero value is the start. A cursor stays valid when the leader changes.
type SearchCursor struct {
	Part  SearchPart `json:",omitempty"`
	After uint64     `json:",omitempty"` // the number of the last message that was examined
	// Last is the part's highest number when the search reached the part, or 0 before then. It keeps a search from following a
	// publisher forever.
	Last uint64 `json:",omitempty"`
}

// Located is a message that a Search has found.
type Located struct {
	Part        SearchPart
	Number      uint64
	PublishedAt time.Time // zero for a scheduled message
	Requeues    uint32
	Until       time.Time // when a scheduled message is due, or when a queued message expires; zero if it does not expire
	RetryAt     time.Time // zero unless the message is waiting for a retry
	Leaving     bool      // the message has been settled or has expired, but that is not committed yet

	Unacked  bool
	Consumer string // the tag of the consumer that holds the message; "" after basic.get
	Edge     string // the ServerID of that consumer's node; "" if an operator is moving the message

	Reason         queue.Reason // set for a pending dead letter, as is DeadLetteredAt
	DeadLetteredAt time.Time
}

// Search looks for messages in one queue. Unlike Engine.Browse, it lists and reads them on the caller's goroutine. It locks the state for
// one page at a time, and calls the engine only for a match, so the queue's consumers do not wait for it.
type Search struct {
	Engine *Engine
	Queue  queue.ID
	Cursor SearchCursor
	// Match selects messages, and Found receives each match. Neither may keep the message. If Found returns false, Step returns.
	Match func(*queue.Message) bool
	Found func(*Located, *queue.Message) bool

	page    []queue.DeadLetter // reused for each step
	current queue.Message      // the message being examined; a local variable would be allocated for each message
	opener  StreamOpener
}

// Step examines one page of messages and advances the cursor. The search is complete when Cursor.Part is SearchDone. After an error, the
// cursor is at the first message that was not examined.
func (s *Search) Step(ctx context.Context) error {
	if !s.Engine.log.Leased() { // a deposed leader could report messages that are gone, and miss new ones
		return ErrNotLeading
	}
	page, err := s.list()
	if err != nil {
		return err
	}
	runtime.Gosched() // let a goroutine that waited for the state's lock run first
	for i := range page {
		more, err := s.examine(ctx, &page[i])
		if err != nil {
			return err
		}
		s.Cursor.After = page[i].Number
		if !more {
			break
		}
	}
	return nil
}

// HeldBytes returns the size of the sub-batch that the search has decompressed.
func (s *Search) HeldBytes() int { return s.opener.Size() }

// Release frees that sub-batch. The search can continue afterward.
func (s *Search) Release() { s.opener.Release() }

// list returns the next messages, without their bodies. It moves the cursor past each part that has no more messages.
func (s *Search) list() (page []queue.DeadLetter, err error) {
	s.Engine.log.Locked(func(state *queue.State) {
		sq := state.Queue(s.Queue)
		if sq == nil {
			err = ErrNoQueue
			return
		}
		for c := &s.Cursor; c.Part < SearchDone; *c = (SearchCursor{Part: c.Part + 1}) {
			page = c.page(sq, s.page[:0])
			s.page = page
			if len(page) > 0 {
				return
			}
		}
	})
	return page, err
}

// page appends the messages after c in its part to an empty list. It uses queue.DeadLetter for all parts, as an Item with a number.
func (c *SearchCursor) page(sq *queue.Queue, page []queue.DeadLetter) []queue.DeadLetter {
	var last uint64
	switch c.Part {
	case SearchScheduled:
		last = sq.LastScheduled()
		for _, it := range sq.ScheduledAfter(c.After, browsePage) {
			page = append(page, queue.DeadLetter{Number: it.Number, Item: queue.Item{Ref: it.Ref, Deadline: time.UnixMilli(it.Due)}})
		}
	case SearchQueued:
		last = sq.NextSeq() - 1
		for it, ok := sq.After(c.After); ok && len(page) < browsePage; it, ok = sq.After(it.Seq) {
			page = append(page, queue.DeadLetter{Number: it.Seq, Item: it})
		}
	case SearchDeadLetters:
		last, page = sq.LastDeadLetter(), sq.DeadLetters(c.After, browsePage)
	}
	if c.Last == 0 {
		c.Last = last
	}
	for len(page) > 0 && page[len(page)-1].Number > c.Last {
		page = page[:len(page)-1]
	}
	return page
}

// examine reads a message, and reports it if it matches and is still there.
func (s *Search) examine(ctx context.Context, listed *queue.DeadLetter) (more bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	m, _, err := s.Engine.store.Message(&listed.Item)
	for err != nil && awaitFetch(ctx, err) {
		m, _, err = s.Engine.store.Message(&listed.Item)
	}
	switch {
	case err != nil && s.removed(listed):
		return true, nil
	case err != nil:
		return false, fmt.Errorf("read message %d: %w", listed.Number, err)
	}
	s.current = m
	defer func() { s.current = queue.Message{} }()
	s.Engine.store.Open(s.Queue, &s.current, &s.opener)
	if !s.Match(&s.current) {
		return true, nil
	}
	at, err := s.locate(ctx, listed)
	if at == nil {
		return true, err
	}
	return s.Found(at, &s.current), nil
}

// removed reports whether a message has left its part since it was listed.
func (s *Search) removed(listed *queue.DeadLetter) (gone bool) {
	if s.Cursor.Part != SearchScheduled {
		return s.Engine.settledMeanwhile(s.Queue, &Browsed{Item: listed.Item, Number: listed.Number}, s.Cursor.Part == SearchDeadLetters)
	}
	there := false
	s.Engine.log.Locked(func(state *queue.State) {
		if sq := state.Queue(s.Queue); sq != nil {
			_, there = sq.LookupScheduled(listed.Number)
		}
	})
	return !there
}

// locate returns the state of a message, or nil if the message has been removed.
func (s *Search) locate(ctx context.Context, listed *queue.DeadLetter) (*Located, error) {
	at := &Located{
		Part: s.Cursor.Part, Number: listed.Number, PublishedAt: listed.At, Requeues: listed.Returned, Until: listed.Deadline,
		Reason: listed.Reason, DeadLetteredAt: listed.Died,
	}
	if at.Part != SearchQueued {
		if s.removed(listed) {
			return nil, nil
		}
		return at, nil
	}
	return callQueue(ctx, s.Engine, s.Queue, func(q *queueRuntime, done func(*Located, error)) {
		q.upToDate()
		it, stored := q.e.store.Lookup(q.id, at.Number)
		if !stored { // a message whose removal is not committed yet is still reported, because the record of removals does not have it
			done(nil, nil)
			return
		}
		if h := q.msgs.HolderOf(at.Number); h != nil {
			at.Unacked, at.Consumer, at.Edge = true, h.Tag, h.Edge.Node
		}
		at.RetryAt, at.Leaving = q.msgs.RetryAt(&it), !at.Unacked && q.msgs.Ending(at.Number)
		done(at, nil)
	})
}
