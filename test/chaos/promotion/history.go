package promotion

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// message is one publish. A dead letter is the same message in another queue. A client that moves a token publishes a new message.
type message struct {
	id, token string
	queue     string // the queue that it was published to
	unordered bool   // it is scheduled or part of a transaction, so a later publish may overtake it
	delayed   bool
	lossy     bool // the settings of its queue or of a dead-letter target may discard it
	stream    bool
	sharedID  string // if set, a message ID that other messages have too

	sent, confirmed time.Time
	settling        time.Time // when a client first sent an acknowledgement, which may or may not have been committed
	consumed        bool      // that acknowledgement ends the token
	left            time.Time // when it was known to have left its queue for good
	flagged         bool      // a forced promotion found it in its queue, so that it must arrive as redelivered
	carried         bool      // it was published before the last promotion
}

func (m *message) messageID() string { return cmp.Or(m.sharedID, m.id) }

// history is what the clients know. Its methods may be called concurrently.
type history struct {
	mu       sync.Mutex
	began    time.Time // failure messages give times as seconds since then
	count    int
	messages map[string]*message
	claimed  time.Time // the latest time up to which a reported lag claims that the standby is complete
	claimer  string
	found    []string
	stats    Stats

	lastConfirm time.Time
}

// Stats counts what was checked.
type Stats struct {
	Forced, Switchovers int
	Present             int // messages that had to be on the promoted cluster
	Gone                int // messages that had to be gone
	Ordered             int // messages whose position was checked
	Tokens              int // tokens that clients had begun to move, and that had to be somewhere
	Unreplicated        int // confirmed messages that a forced promotion was allowed to lose, and lost
	Flags               int // deliveries that had to be flagged as redelivered
	Lags, Ledgers       int // readings
	FailBacks           int
	Accounted           int // messages that had to be on the primary after a fail-back
	Rescued             int // messages that the primary had lost, and that the standby had to keep
	Duplicates          int // repeated deliveries, which had to be flagged
	GivenUp             int // promotions without a recovery point
	Moves               int // completed moves of queues between groups
	TakenIDs, FreeIDs   int // publishes of unique jobs that a promoted cluster had to drop, and had to store
}

// Add adds the counts of other.
func (s *Stats) Add(other Stats) {
	*s = Stats{
		s.Forced + other.Forced, s.Switchovers + other.Switchovers, s.Present + other.Present, s.Gone + other.Gone,
		s.Ordered + other.Ordered, s.Tokens + other.Tokens, s.Unreplicated + other.Unreplicated, s.Flags + other.Flags,
		s.Lags + other.Lags, s.Ledgers + other.Ledgers, s.FailBacks + other.FailBacks, s.Accounted + other.Accounted,
		s.Rescued + other.Rescued, s.Duplicates + other.Duplicates, s.GivenUp + other.GivenUp, s.Moves + other.Moves,
		s.TakenIDs + other.TakenIDs, s.FreeIDs + other.FreeIDs,
	}
}

// Covered returns an error if a check had nothing to check.
func (s Stats) Covered() error {
	if min(s.Forced+s.Switchovers, s.Present, s.Gone, s.Ordered, s.Tokens, s.Lags, s.Ledgers, s.Moves, s.TakenIDs, s.FreeIDs) == 0 || (s.Forced > 0 && s.Flags == 0) {
		return fmt.Errorf("a check had nothing to check: %+v", s)
	}
	return nil
}

func (h *history) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

// violation records a broken promise. The caller holds mu.
//
// These are the kinds:
//   - lost: A message is missing that was confirmed before the recovery point, and that no acknowledgement or setting could remove. In a
//     switchover, every confirm counts.
//   - resurrected: A message is in a queue that it had left before the recovery point.
//   - in-neither: A token that existed before the recovery point is in no queue.
//   - reordered, duplicate: A queue does not hold the messages that were published to it once and in order.
//   - unexpected: A message was never published, or was absent after an earlier promotion.
//   - unflagged: After a forced promotion, a copied message arrived without the redelivered flag.
//   - two-primaries: In a switchover, the old primary admitted a client or confirmed a new message after the new primary had admitted a
//     client.
//   - wrong-ledger: A ledger of the new primary does not add up.
//   - wrong-job-ids: The new primary stored a unique job whose ID was taken, or dropped one whose ID was free.
//
// An Outage has these too:
//   - lost, unflagged: After the fail-back, a message is missing that was confirmed at any time, or a duplicate arrives without the flag.
//   - stuck: The standby does not catch up, although the primary's data fits on its disk.
//   - given-up: It gave up its recovery point without need.
//   - starved: A queue's few messages have not crossed, although most of another queue's backlog has.
//   - invented: After a promotion, a policy or a queue's arguments have values that the primary never had.
//   - unlisted: A promotion left a temporary queue that its response does not list.
//   - not-stopped, changed: A standby continues to follow a primary whose history differs from its own.
func (h *history) violation(kind, format string, args ...any) {
	h.found = append(h.found, kind+": "+fmt.Sprintf(format, args...))
}

// violations returns an error with the first violations of each kind, or nil.
func (h *history) violations(when string) error {
	const perKind = 6
	if len(h.found) == 0 {
		return nil
	}
	var shown []string
	counts := map[string]int{}
	for _, v := range h.found {
		kind, _, _ := strings.Cut(v, ":")
		if counts[kind]++; counts[kind] <= perKind {
			shown = append(shown, v)
		}
	}
	return fmt.Errorf("%d violations %s:\n  %s", len(h.found), when, strings.Join(shown, "\n  "))
}

// publish records a new message just before it is sent. Without a token, the message starts one.
func (h *history) publish(m message) *message {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.count++
	m.id, m.sent = fmt.Sprint("m", h.count), time.Now()
	if m.token == "" {
		m.token = m.id
	}
	h.messages[m.id] = &m
	return &m
}

func (h *history) confirm(m *message) {
	h.locked(func() {
		m.confirmed = time.Now()
		h.lastConfirm = m.confirmed
	})
}

// settle records an acknowledgement just before it is sent.
func (h *history) settle(m *message, consumed bool) {
	h.locked(func() {
		if m.consumed = m.consumed || consumed; m.settling.IsZero() {
			m.settling = time.Now()
		}
	})
}

// deliver checks a delivery. It returns a copy of the message as well, for reading without the lock. An unknown message yields nil.
func (h *history) deliver(queue, id string, redelivered bool) (*message, message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.messages[id]
	if m == nil {
		h.violation("unexpected", "%s delivered %q, which was never published or was absent after an earlier promotion", queue, id)
		return nil, message{}
	}
	if m.flagged && queue == m.queue {
		if h.stats.Flags++; !redelivered {
			h.violation("unflagged", "%s arrived without the redelivered flag after a forced promotion", h.describe(m))
		}
	}
	return m, *m
}

// observePrimary learns from a backup of the primary which messages have left their queues. AMQP has no response to an acknowledgement,
// so this is how clients know that one was committed.
func (h *history) observePrimary(c Contents, began, ended time.Time) {
	places := c.places()
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.messages {
		if _, listed := c[m.queue]; listed && m.left.IsZero() && earlier(m.confirmed, began) && !slices.Contains(places[m.id], m.queue) {
			m.left = ended
		}
	}
}

// claim records that a reported lag implies a complete copy up to the given time.
func (h *history) claim(point time.Time, by string) {
	h.locked(func() {
		if h.stats.Lags++; point.After(h.claimed) {
			h.claimed, h.claimer = point, by
		}
	})
}

// earlier reports whether an event has happened before a point.
func earlier(event, point time.Time) bool { return !event.IsZero() && event.Before(point) }

func (h *history) at(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return fmt.Sprintf("%.3fs", t.Sub(h.began).Seconds())
}

func (h *history) describe(m *message) string {
	return fmt.Sprintf("%s (published to %s %s, confirmed %s, ack sent %s, known to have left %s)",
		m.id, m.queue, h.at(m.sent), h.at(m.confirmed), h.at(m.settling), h.at(m.left))
}
