package history

import (
	"fmt"
	"slices"
	"time"
)

// messageID identifies a message. It has one Publish event, even if it is sent again.
type messageID struct {
	client string
	seq    int
}

func (id messageID) String() string { return fmt.Sprintf("%s#%d", id.client, id.seq) }

func (e Event) message() messageID { return messageID{e.Client, e.Seq} }

// copyID identifies a message in one of the queues that it was routed to.
type copyID struct {
	messageID
	queue string
}

func (e Event) copy() copyID { return copyID{e.message(), e.Queue} }

type message struct {
	node      int
	sent      time.Duration
	queues    []string
	confirmed bool
	key       string
	due       time.Duration // the latest time that it was scheduled for
}

// progress holds the send times of a publisher's newest confirmed and delivered messages.
type progress struct {
	node                 int
	confirmed, delivered time.Duration
	consumed             bool // at least one of the publisher's queues has a consumer during the faults
}

// retainedReader reads the retained messages of a publisher through a node.
type retainedReader struct {
	client string
	node   int
}

// Ledger tracks the confirms and deliveries that are still outstanding. A running campaign uses it
// to decide when to stop waiting, and Check replays the history through it.
type Ledger struct {
	rules      map[string]Rules
	publishers map[string]*progress
	messages   map[messageID]*message
	unanswered map[messageID]bool
	delivered  map[copyID]bool
	owed       map[copyID]bool // confirmed and not delivered
	lostQueues map[string]bool
	open       map[copyID]time.Duration         // start times of unfinished QoS 2 handshakes; a publisher's key has no queue
	lastRead   map[retainedReader]time.Duration // when the newest successful subscription began
}

// NewLedger returns an empty ledger.
func NewLedger() *Ledger {
	return &Ledger{
		rules: map[string]Rules{}, publishers: map[string]*progress{}, messages: map[messageID]*message{},
		unanswered: map[messageID]bool{}, delivered: map[copyID]bool{}, owed: map[copyID]bool{}, lostQueues: map[string]bool{},
		open: map[copyID]time.Duration{}, lastRead: map[retainedReader]time.Duration{},
	}
}

// Apply accounts for the next event.
func (l *Ledger) Apply(e Event) {
	m, p := l.messages[e.message()], l.publishers[e.Client]
	if e.Open {
		l.open[e.copy()] = e.At
	}
	switch e.Type {
	case Complete:
		delete(l.open, e.copy())
	case RetainedReader, Retained:
		l.lastRead[retainedReader{e.Client, e.Node}] = e.Since
	case Declare:
		if e.Rules != nil {
			l.rules[e.Queue] = *e.Rules
		}
	case Publisher:
		l.publishers[e.Client] = &progress{node: e.Node}
	case Publish:
		l.messages[e.message()] = &message{node: e.Node, sent: e.At, queues: e.Queues, key: e.Key, due: e.Due}
		l.unanswered[e.message()] = true
		if p != nil {
			p.consumed = slices.ContainsFunc(e.Queues, func(q string) bool { return !l.rules[q].Deferred })
		}
	case Unconfirmed:
		delete(l.unanswered, e.message())
	case Confirm:
		if m == nil {
			return
		}
		delete(l.unanswered, e.message())
		m.confirmed = true
		for _, q := range m.queues {
			if c := (copyID{e.message(), q}); !l.delivered[c] {
				l.owed[c] = true
			}
		}
		if p != nil {
			p.confirmed = max(p.confirmed, m.sent)
		}
	case Deliver:
		l.delivered[e.copy()] = true
		delete(l.owed, e.copy())
		if p != nil && m != nil {
			p.delivered = max(p.delivered, m.sent)
		}
	case Cancel:
		if m != nil && e.Outcome != NotFound {
			for _, q := range m.queues {
				delete(l.owed, copyID{e.message(), q})
			}
		}
	case Reschedule:
		if m != nil {
			m.due = max(m.due, e.Due)
		}
	case QueueLost:
		l.lostQueues[e.Queue] = true
	}
}

// Overdue lists the work that is not done at a checkpoint:
//
//   - Every publisher needs a confirm for a message that it sent after Since, and a delivery
//     of such a message. This does not apply to the Final checkpoint.
//   - Every message sent before Since needs an answer, and a delivery if it was confirmed.
//     Only the Final checkpoint requires the messages of deferred queues, and those scheduled for after Since.
//     The same applies to the answer for a message that a storage quota may block.
//   - Every QoS 2 exchange that was open at Since must be complete. At the Final checkpoint, this applies
//     to all messages that were sent before Since.
//   - Every reader of retained messages needs one from a subscription that began after Since, except
//     at the Final checkpoint.
//
// While the checkpoint's Nodes are down, only the confirms on the other nodes are required.
func (l *Ledger) Overdue(checkpoint Event) []Violation {
	var found []Violation
	add := func(c copyID, format string, args ...any) {
		found = append(found, Violation{Kind: Stuck, At: checkpoint.At, Detail: fmt.Sprintf(format, args...), copy: c})
	}
	degraded := len(checkpoint.Nodes) > 0
	for name, p := range l.publishers {
		switch {
		case checkpoint.Final || slices.Contains(checkpoint.Nodes, p.node):
		case p.confirmed < checkpoint.Since:
			add(copyID{}, "publisher %s on n%d got no confirm for any message sent after %s", name, p.node, seconds(checkpoint.Since))
		case !degraded && p.consumed && p.delivered < checkpoint.Since:
			add(copyID{}, "no message that %s sent after %s was delivered", name, seconds(checkpoint.Since))
		}
	}
	if degraded {
		return found
	}
	for id := range l.unanswered {
		m := l.messages[id]
		mayBlock := slices.ContainsFunc(m.queues, func(q string) bool { return l.rules[q].Capacity > 0 })
		if m.sent < checkpoint.Since && (checkpoint.Final || !mayBlock) {
			add(copyID{}, "%s, sent through n%d at %s, was neither confirmed nor rejected", id, m.node, seconds(m.sent))
		}
	}
	for c, began := range l.open {
		switch m := l.messages[c.messageID]; {
		case began >= checkpoint.Since && !(checkpoint.Final && m != nil && m.sent < checkpoint.Since):
		case c.queue == "":
			add(copyID{}, "%s got PUBREC at %s, but no PUBCOMP", c.messageID, seconds(began))
		default:
			add(copyID{}, "%s delivered %s at %s, but sent no PUBREL", c.queue, c.messageID, seconds(began))
		}
	}
	for r, began := range l.lastRead {
		if began < checkpoint.Since && !checkpoint.Final {
			add(copyID{}, "no subscription through n%d after %s got a retained message of %s", r.node, seconds(checkpoint.Since), r.client)
		}
	}
	for c := range l.owed {
		m := l.messages[c.messageID]
		if m.sent < checkpoint.Since && !l.lostQueues[c.queue] && (checkpoint.Final || (!l.rules[c.queue].Deferred && m.due < checkpoint.Since)) {
			add(c, "%s, sent through n%d at %s and confirmed, was not delivered from %s", c.messageID, m.node, seconds(m.sent), c.queue)
		}
	}
	return found
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.3fs", d.Seconds()) }
