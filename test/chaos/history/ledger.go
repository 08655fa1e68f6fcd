package history

import (
	"fmt"
	"slices"
	"time"
)

// messageID identifies a message. A message has only one Publish event, even if the client resends it.
type messageID struct {
	client string
	seq    int
}

func (id messageID) String() string { return fmt.Sprintf("%s#%d", id.client, id.seq) }

func (e Event) message() messageID { return messageID{e.Client, e.Seq} }

// copyID identifies one queue's copy of a message.
type copyID struct {
	messageID
	queue string
}

func (e Event) copy() copyID { return copyID{e.message(), e.Queue} }

type message struct {
	node        int
	sent        time.Duration
	queues      []string
	confirmed   bool
	confirmedAt time.Duration
	key         string
	due         time.Duration // latest due time requested for the message
}

// progress tracks one publisher. It holds the send times of the newest confirmed message and the newest delivered message.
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

// Ledger tracks outstanding confirms and deliveries. A running campaign uses a Ledger to decide when to stop waiting. Check uses one to
// replay the history.
type Ledger struct {
	rules       map[string]Rules
	publishers  map[string]*progress
	messages    map[messageID]*message
	unanswered  map[messageID]bool
	delivered   map[copyID]bool
	owed        map[copyID]bool // confirmed and not delivered
	lostQueues  map[string]bool
	trimmed     map[string]bool                  // streams with retention
	open        map[copyID]time.Duration         // start times of open QoS 2 handshakes; copyID.queue is "" on the publisher's side
	lastRead    map[retainedReader]time.Duration // start time of each reader's newest successful subscription
	disks       *disks
	tornAt      []time.Duration // the reverts of several disks, after which groups may continue from different moments
	inTwoGroups map[string]bool
}

// NewLedger returns an empty ledger.
func NewLedger() *Ledger {
	return &Ledger{
		rules: map[string]Rules{}, publishers: map[string]*progress{}, messages: map[messageID]*message{},
		unanswered: map[messageID]bool{}, delivered: map[copyID]bool{}, owed: map[copyID]bool{}, lostQueues: map[string]bool{},
		open: map[copyID]time.Duration{}, lastRead: map[retainedReader]time.Duration{}, trimmed: map[string]bool{}, disks: newDisks(),
		inTwoGroups: map[string]bool{},
	}
}

// Apply updates the outstanding confirms and deliveries with the next event of the history.
func (l *Ledger) Apply(e Event) {
	m, p := l.messages[e.message()], l.publishers[e.Client]
	if e.Open {
		l.open[e.copy()] = e.At
	}
	l.disks.apply(e)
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
		m.confirmed, m.confirmedAt = true, e.At
		for _, q := range m.queues {
			if c := (copyID{e.message(), q}); !l.delivered[c] && !l.rules[q].NoAck {
				l.owed[c] = true
			}
		}
		if p != nil {
			p.confirmed = max(p.confirmed, m.sent)
		}
	case StreamDeclare:
		l.trimmed[e.Target] = e.Stream.Keeps > 0
	case Deliver, StreamRead:
		if e.Type == StreamRead && e.Queue != e.Target && (m == nil || !slices.Contains(m.queues, e.Queue)) {
			return // a replay, which is owed nothing
		}
		// Retention may have removed the earlier messages. stream.checkStep checks that it was allowed to.
		for c := e.copy(); l.trimmed[e.Queue] && c.seq > 0 && !l.delivered[c]; c.seq-- {
			l.delivered[c] = true
			delete(l.owed, c)
		}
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
	case InTwoGroups:
		l.inTwoGroups[e.Queue] = true
	case DisksReverted:
		l.excuseReverted(e)
	}
}

// Overdue lists the work that is overdue at a checkpoint. Below, a message is "old" if it was sent before checkpoint.Since, and "new"
// otherwise.
//
// Every old message must be confirmed or rejected, and every confirmed old message must be delivered. Three cases may wait until the final
// checkpoint: deliveries from Deferred queues, messages scheduled for after checkpoint.Since, and publishes that a storage quota may block.
//
// Every QoS 2 handshake opened before checkpoint.Since must be complete. At the final checkpoint, the handshakes of all old messages must
// be complete.
//
// All checkpoints except the final one also require progress. Each publisher must have a new message confirmed and a new message delivered.
// Each reader of retained messages must have received a message on a subscription made after checkpoint.Since.
//
// If checkpoint.Nodes lists down nodes, only one rule applies: each publisher on the other nodes must have a new message confirmed.
// checkpoint.Node may name one of them that is running with a full disk. Its alarm also blocks the publishers of its readers of retained
// messages, because it leads those readers' queues.
func (l *Ledger) Overdue(checkpoint Event) []Violation {
	var found []Violation
	add := func(c copyID, format string, args ...any) {
		found = append(found, Violation{Kind: Stuck, At: checkpoint.At, Detail: fmt.Sprintf(format, args...), copy: c})
	}
	degraded := len(checkpoint.Nodes) > 0
	for name, p := range l.publishers {
		_, readOnFullDisk := l.lastRead[retainedReader{name, checkpoint.Node}]
		switch {
		case checkpoint.Final || slices.Contains(checkpoint.Nodes, p.node) || readOnFullDisk:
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
