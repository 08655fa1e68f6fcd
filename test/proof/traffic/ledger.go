package traffic

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
)

const (
	// maxNamed is the maximum number of violations described in detail. Further violations are only counted.
	maxNamed = 5
	// deadGrace is the time after a node failure in which the broker may still send deliveries to that node's consumers.
	deadGrace = 10 * time.Second
)

// Ledger tracks the publishes, confirms and deliveries of all messages.
type Ledger struct {
	mu       sync.Mutex
	sessions map[uint32]*session
	count    Count
	broken   int
	named    []string
	epoch    uint32    // number of the newest consumer connection
	lost     time.Time // when a consumer last lost its connection
	gap      gap
	line     time.Time     // set by DrawLine
	changed  chan struct{} // closed at the next change; nil without waiters
}

// Count gives the totals of a Ledger.
type Count struct {
	Sent        int
	Confirmed   int
	Refused     int // nacked by the broker
	Unknown     int // unconfirmed when the connection was lost
	Delivered   int // distinct messages
	Redelivered int // repeated deliveries
	Late        int // messages that arrived out of order because their first delivery was lost with a connection
	Missing     int // confirmed and not delivered yet
	Beyond      int // sent after DrawLine and confirmed
	Connected   int // connections that consumers made
	Cancelled   int // consumers that the broker cancelled
}

type session struct {
	records []record
	last    uint64 // highest number received
	lastNew uint64 // highest sequence number delivered without the redelivered flag
}

type record struct {
	confirmed, refused bool
	seen               uint32 // number of deliveries
	ackEpoch           uint32 // number of the connection that acknowledged the message, or 0
	sent               time.Time
}

// NewLedger returns an empty ledger.
func NewLedger() *Ledger { return &Ledger{sessions: make(map[uint32]*session)} }

// begin registers a new publishing channel in confirm mode, and returns its session number.
func (l *Ledger) begin() uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	number := uint32(len(l.sessions) + 1)
	l.sessions[number] = &session{}
	return number
}

// sending allocates the ID of a session's next message. Call it before sending the message.
func (l *Ledger) sending(s uint32) ID {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count.Sent++
	of := l.sessions[s]
	of.records = append(of.records, record{sent: time.Now()})
	return ID{s, uint64(len(of.records))}
}

// confirmed records a basic.ack or basic.nack.
func (l *Ledger) confirmed(id ID, ack bool, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.change()
	r := l.record(id)
	switch {
	case r == nil:
		l.violation("a confirm for message %v, which was never sent", id)
		return
	case r.confirmed || r.refused:
		l.violation("a second confirm for message %v", id)
		return
	case !ack:
		r.refused = true
		l.count.Refused++
		return
	}
	r.confirmed = true
	l.count.Confirmed++
	if !l.line.IsZero() && r.sent.After(l.line) {
		l.count.Beyond++
	}
	if r.seen == 0 {
		l.count.Missing++
	}
	l.gap.confirm(at)
}

// DrawLine makes Count.Beyond count the confirms of messages sent from now on. Late confirms of earlier messages are not counted.
func (l *Ledger) DrawLine() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.line, l.count.Beyond = time.Now(), 0
}

// unknown records that n messages were in flight when a connection was lost.
func (l *Ledger) unknown(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count.Unknown += n
}

// connected registers a new consumer connection and returns its number.
func (l *Ledger) connected() uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epoch++
	l.count.Connected++
	return l.epoch
}

// disconnected notes that a consumer lost its connection.
func (l *Ledger) disconnected() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lost = time.Now()
}

func (l *Ledger) cancelled() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count.Cancelled++
}

// delivered records and checks one delivery. epoch is the number of the consumer's connection.
func (l *Ledger) delivered(body []byte, flagged bool, epoch uint32) (ID, bool) {
	id, ok := decode(body)
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.change()
	r := l.record(id)
	if !ok || r == nil {
		l.violation("a delivery that was never sent, or is corrupt: %x", body[:min(len(body), headSize)])
		return id, false
	}
	if r.ackEpoch == epoch {
		l.violation("message %v came again after its acknowledgement, redelivered=%v", id, flagged)
	}
	if r.seen > 0 && !flagged {
		l.violation("message %v came %d times, the last without the redelivered flag", id, r.seen+1)
	}
	l.order(id, r, flagged)
	if r.seen == 0 {
		l.count.Delivered++
		if r.confirmed {
			l.count.Missing--
		}
	} else {
		l.count.Redelivered++
	}
	r.seen++
	return id, true
}

// order checks that a session's messages first arrive in publish order. Messages flagged as redelivered are exempt, because their first
// delivery may have been lost in a connection failure.
func (l *Ledger) order(id ID, r *record, flagged bool) {
	s := l.sessions[id.Session]
	if !flagged {
		if id.Number < s.lastNew {
			l.violation("message %v was first delivered after %d", id, s.lastNew)
		}
		s.lastNew = max(s.lastNew, id.Number)
	}
	if r.seen > 0 {
		return
	}
	switch {
	case id.Number > s.last:
		s.last = id.Number
	case flagged && !l.lost.IsZero() && r.sent.Before(l.lost.Add(deadGrace)):
		l.count.Late++
	default:
		l.violation("message %v was first seen after %d, redelivered=%v", id, s.last, flagged)
	}
}

// acknowledged records that the consumer has sent an acknowledgement for a message. epoch is the number of the consumer's connection.
func (l *Ledger) acknowledged(id ID, epoch uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.record(id); r != nil {
		r.ackEpoch = epoch
	}
}

func (l *Ledger) record(id ID) *record {
	s := l.sessions[id.Session]
	if s == nil || id.Number == 0 || id.Number > uint64(len(s.records)) {
		return nil
	}
	return &s.records[id.Number-1]
}

func (l *Ledger) violation(format string, args ...any) {
	l.broken++
	if len(l.named) < maxNamed {
		l.named = append(l.named, fmt.Sprintf(format, args...))
	}
}

func (l *Ledger) change() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Count returns the current totals of sent, confirmed and delivered messages.
func (l *Ledger) Count() Count {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count
}

// Broken returns the violations so far, or nil.
func (l *Ledger) Broken() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.broken == 0 {
		return nil
	}
	return fmt.Errorf("%d violations: %s", l.broken, strings.Join(l.named, "; "))
}

// Settled returns an error if any guarantee has been violated so far, or if a confirmed message has not been delivered.
func (l *Ledger) Settled() error {
	lost := l.Count().Missing
	if lost > 0 {
		return errors.Join(fmt.Errorf("%d confirmed messages lost", lost), l.Broken())
	}
	return l.Broken()
}

// Await waits until the ledger's counts satisfy the given predicate.
func (l *Ledger) Await(ctx context.Context, what string, enough func(Count) bool) error {
	for {
		l.mu.Lock()
		if enough(l.count) {
			l.mu.Unlock()
			return nil
		}
		if l.changed == nil {
			l.changed = make(chan struct{})
		}
		changed, now := l.changed, l.count
		l.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%s: not reached at %+v: %w", what, now, ctx.Err())
		}
	}
}

// MoreConfirmed waits for n confirms from now on.
func (l *Ledger) MoreConfirmed(ctx context.Context, n int) error {
	goal := l.Count().Confirmed + n
	return l.Await(ctx, fmt.Sprintf("%d more confirms", n), func(c Count) bool { return c.Confirmed >= goal })
}

// AllDelivered waits until every confirmed message was delivered.
func (l *Ledger) AllDelivered(ctx context.Context) error {
	return l.Await(ctx, "every confirmed message delivered", func(c Count) bool { return c.Missing == 0 })
}
