package leader

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/queuelog"
)

const (
	// One Browse call examines at most browseScanLimit messages and runs for at most browseTime. It stops earlier if it has found enough
	// messages.
	browseScanLimit = 10_000
	browseTime      = time.Second
	// browseBytes is the approximate size limit of a result.
	browseBytes = 4 << 20
	// browsePage is the number of messages listed in one step on the engine's goroutine.
	browsePage = 256
)

// Browse selects messages to inspect. Browsing does not change them.
type Browse struct {
	After   uint64 // list only messages whose Number is greater than this
	Letters bool   // list pending dead letters instead; they have their own numbering
	Held    bool   // list only unacknowledged messages
	Limit   int
	Bytes   int                       // bodies are truncated to this size
	Match   func(*queue.Message) bool // nil matches all messages
}

// Browsed is a message with its delivery state.
type Browsed struct {
	queue.Item
	Number      uint64 // Item.Seq, or the number of a dead-lettered message
	Held        bool   // the message is unacknowledged
	Consumer    string // tag of the consumer that holds the message
	Redelivered bool   // whether its next delivery would be flagged as redelivered
	Reason      queue.Reason
	Died        time.Time // time of the dead-lettering; Died and Reason are set only for a dead letter
	BodyBytes   int
	Message     queue.Message // the body is truncated to Browse.Bytes
}

// BrowsePage is one page of Browse results.
type BrowsePage struct {
	Messages []Browsed
	Next     uint64 // Browse.After for the next page, or 0 on the last page
}

// Browse returns one page of messages, ordered by number. The work per call is bounded, so a short or empty page is not necessarily the
// last page.
func (e *Engine) Browse(ctx context.Context, id queue.ID, b Browse) (s BrowsePage, err error) {
	defer e.releaseBrowsed()
	var end time.Time
	scanned, bytes := 0, 0
	// A call always examines one message, because a cursor that is still 0 would mean that the listing is complete.
	late := func() bool { return scanned > 0 && time.Now().After(end) }
	for {
		page, err := e.browsePage(ctx, id, &b)
		if err != nil || len(page) == 0 {
			return s, err
		}
		if scanned == 0 { // the first page may have waited for a takeover
			end = time.Now().Add(browseTime)
		}
		for i := range page {
			if scanned == browseScanLimit || bytes >= browseBytes || len(s.Messages) >= b.Limit || late() {
				s.Next = b.After
				return s, nil
			}
			m := &page[i]
			matches, err := e.readBrowsed(id, m, &b)
			for err != nil && awaitFetch(ctx, err) {
				if late() {
					s.Next = b.After
					return s, nil
				}
				matches, err = e.readBrowsed(id, m, &b)
			}
			scanned, b.After = scanned+1, m.Number
			if err != nil {
				if e.settledMeanwhile(id, m, b.Letters) {
					continue
				}
				return s, err
			}
			if !matches {
				continue
			}
			bytes += m.Message.PayloadSize()
			s.Messages = append(s.Messages, *m)
		}
	}
}

// readBrowsed reads a message. If the message matches, a truncated copy is stored in m.
func (e *Engine) readBrowsed(id queue.ID, m *Browsed, b *Browse) (matches bool, err error) {
	e.browsing <- struct{}{}
	defer func() { <-e.browsing }()
	whole, _, err := e.store.Message(&m.Item)
	if err != nil {
		return false, err
	}
	e.store.Open(id, &whole, &e.browsed)
	if b.Match != nil && !b.Match(&whole) {
		return false, nil
	}
	if m.At, err = e.appendTime(&m.Item); err != nil {
		return false, err
	}
	m.Message = message.Converted(&whole) // convert before truncating the body
	m.BodyBytes = len(m.Message.Body)
	m.Message.Body = m.Message.Body[:min(b.Bytes, m.BodyBytes)]
	m.Message.Detach(nil)
	return true, nil
}

// appendTime returns the exact time of a message. For a message in a segment file, Item.At is only the time of the file's oldest message.
func (e *Engine) appendTime(it *queue.Item) (time.Time, error) {
	if _, archived := it.Ref.Segment(); !archived {
		return it.At, nil
	}
	at, err := e.log.AppendTime(it.Ref)
	if errors.Is(err, queuelog.ErrNoSegments) {
		return it.At, nil
	}
	return at, err
}

// releaseBrowsed frees the sub-batch that was last decompressed for Browse.
func (e *Engine) releaseBrowsed() {
	e.browsing <- struct{}{}
	defer func() { <-e.browsing }()
	e.browsed.Release()
}

// settledMeanwhile reports whether a message has left the queue since it was listed. If so, a failure to read it is not an error.
func (e *Engine) settledMeanwhile(id queue.ID, m *Browsed, dead bool) (gone bool) {
	e.log.Locked(func(s *queue.State) {
		sq := s.Queue(id)
		switch {
		case sq == nil:
			gone = true
		case dead:
			list := sq.DeadLetters(m.Number-1, 1)
			gone = len(list) == 0 || list[0].Number != m.Number
		default:
			_, there := sq.Lookup(m.Seq)
			gone = !there
		}
	})
	return gone
}

// browsePage lists the next messages, without their bodies.
func (e *Engine) browsePage(ctx context.Context, id queue.ID, b *Browse) ([]Browsed, error) {
	return callQueue(ctx, e, id, func(q *queueRuntime, done func([]Browsed, error)) {
		q.upToDate()
		var page []Browsed
		e.store.With(id, func(sq *queue.Queue) {
			switch {
			case b.Letters:
				page = browseDeadLetters(sq, b.After)
			case b.Held:
				page = q.browseUnacked(sq, b.After)
			default:
				page = q.browse(sq, b.After)
			}
		})
		done(page, nil)
	})
}

func browseDeadLetters(sq *queue.Queue, after uint64) (page []Browsed) {
	for _, l := range sq.DeadLetters(after, browsePage) {
		page = append(page, Browsed{Item: l.Item, Number: l.Number, Reason: l.Reason, Died: l.Died})
	}
	return page
}

// browse lists ready and unacknowledged messages. The caller holds the state's lock.
func (q *queueRuntime) browse(sq *queue.Queue, after uint64) (page []Browsed) {
	for it, ok := sq.After(after); ok && len(page) < browsePage; it, ok = sq.After(it.Seq) {
		if !q.msgs.Ending(it.Seq) || q.msgs.IsUnacked(it.Seq) {
			page = append(page, q.browsed(it))
		}
	}
	return page
}

// browseUnacked lists only unacknowledged messages, without scanning the ready ones.
func (q *queueRuntime) browseUnacked(sq *queue.Queue, after uint64) (page []Browsed) {
	for _, seq := range q.msgs.UnackedAfter(after) {
		if it, there := sq.Lookup(seq); there && len(page) < browsePage {
			page = append(page, q.browsed(it))
		}
	}
	return page
}

func (q *queueRuntime) browsed(it queue.Item) Browsed {
	m := Browsed{Item: it, Number: it.Seq, Redelivered: !q.dispatch.Traits().KeepsMessages && q.msgs.Mark.Redelivered(&it)}
	if h := q.msgs.HolderOf(it.Seq); h != nil {
		m.Held, m.Consumer = true, h.Tag
	}
	return m
}
