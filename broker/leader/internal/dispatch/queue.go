package dispatch

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/streamentry"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/store"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Env is shared by all queues of an engine.
type Env struct {
	Loop    *loop.Loop
	Store   *store.Reader
	Shared  *tracker.Env     // has the steps that the queues share
	Now     func() time.Time // the cluster time
	Filters *stats.Filters   // may be nil

	round   []*Consumer // the consumers that have received deliveries in the current pass
	skipped []*Consumer // the consumers that the current pass has no message for; see filtered.serve

	opener      streamentry.Opener
	openerTimer loop.Timer // releases the opener's memory
}

// Host is the engine's side of one Queue.
type Host interface {
	// Serving reports whether this leader has finished taking over. Until then, it may not know all consumers.
	Serving() bool
	// MayDeliver reports whether the Raft lease and the delivery mark allow deliveries. If not, another pass runs once they do.
	MayDeliver() bool
	// Reserve raises the mark (the highest deliverable sequence number) if seq is near or above it. Another pass runs after the new mark
	// commits.
	Reserve(seq uint64)
	// Schedule requests another pass.
	Schedule()
	// Continue requests another pass for work that grows with a backlog.
	Continue()
	// ScheduleIn requests another pass within d.
	ScheduleIn(d time.Duration)
	// Unreadable reports that the next message for a consumer cannot be read.
	Unreadable(seq uint64, err error)
	// CountRead counts a message that was read from disk.
	CountRead()
}

// Queue delivers the messages of one queue to its consumers.
type Queue struct {
	env      *Env
	host     Host
	id       queue.ID
	settings *queue.Settings
	msgs     *tracker.Queue

	dispatcher dispatcher
	isStream   bool // once true, stays true
	filters    int  // number of consumers that have a filter
	direct     int  // number of consumers that read from a replica
	scanLag    scanLag
	scanParts  int // 1, or scarceScanParts
	run        runEstimate
	limit      *rateLimit // nil if the delivery rate is not limited
	awaitsEdge bool       // see AwaitsEdge
	foundEmpty bool       // the last pass had a consumer with credit, and no ready message for it

	consumers roster
	census    census
	views     views
	sole      *Consumer // the single active consumer
	closing   *Consumer // see AwaitRequeue
	gets      []pendingGet

	// Browsers have their own list. They do not count as consumers, never become the single active consumer, and never stall the queue.
	browsers    []*Consumer
	browserTurn int
}

// New returns a Queue without consumers. The caller keeps settings up to date, and must not hold the state's lock.
func New(env *Env, host Host, id queue.ID, settings *queue.Settings, msgs *tracker.Queue) *Queue {
	q := &Queue{env: env, host: host, id: id, settings: settings, msgs: msgs, scanParts: 1}
	q.Reconfigure()
	return q
}

// Reconfigure applies changed settings.
func (q *Queue) Reconfigure() {
	q.limit = q.limit.withRate(q.settings.Controls.DeliveryRate)
	q.choose()
}

// Traits describes the current dispatcher.
func (q *Queue) Traits() Traits { return q.dispatcher.traits() }

// AwaitsCommit reports whether deliveries must wait for the commit of the control batch.
func (q *Queue) AwaitsCommit() bool { return q.dispatcher.awaitsCommit() }

// Stats returns the dispatcher's statistics, given the number of ready messages. The caller holds the state's lock.
func (q *Queue) Stats(sq *queue.Queue, ready uint64) Stats { return q.dispatcher.stats(sq, ready) }

// LargestBacklogs lists up to n keys of a fair queue, those with the most ready messages first.
func (q *Queue) LargestBacklogs(n int) []KeyBacklog { return q.dispatcher.largestBacklogs(n) }

// Open prepares c for Subscribe or Add. old is the consumer that c resumes, or nil. It fails if c has an invalid filter.
func (q *Queue) Open(c, old *Consumer) error {
	if c.Browse {
		return q.openReader(c)
	}
	if c.Start != nil {
		q.isStream = true // only stream consumers set Start, so this is a stream even if its settings have not arrived yet
		q.choose()
	}
	return q.dispatcher.open(c, old)
}

// Add inserts c into the consumer list, oldest first. A resumed consumer may be older than the existing ones.
func (q *Queue) Add(c *Consumer) {
	if c.Browse {
		q.browsers = append(q.browsers, c)
		return
	}
	q.consumers.add(c)
	q.consumers.set(c, electable, c.Active)
	q.census.add(c, 1)
	c.queue, c.Waker = q, c
	if c.Direct {
		q.direct++
	}
	if c.view != nil {
		q.views.join(c.view)
		q.filters++
		q.choose()
	}
	c.Wake()
}

// Cancel stops deliveries to c. The consumer keeps its unacknowledged messages.
func (q *Queue) Cancel(c *Consumer) {
	q.uncount(c)
	c.Active = false
	if !c.Browse {
		return
	}
	q.browsers = slices.DeleteFunc(q.browsers, func(o *Consumer) bool { return o == c })
	if len(q.browsers) == 0 {
		q.browsers, q.browserTurn = nil, 0
	}
}

// uncount is called before c stops being an active consumer of the queue.
func (q *Queue) uncount(c *Consumer) {
	if c.queue == nil || !c.Active {
		return
	}
	q.census.add(c, -1)
	if c.view != nil {
		q.views.leave(c.view)
	}
}

// AwaitRequeue stops deliveries until the messages of the closing consumer c are requeued, if c is an exclusive or single active
// consumer. Its deliveries in flight are requeued one round trip later, and its successor must get them before any newer message.
func (q *Queue) AwaitRequeue(c *Consumer) {
	if (c.Exclusive || q.settings.SingleActive) && c.Unacked() > 0 {
		q.closing = c
	}
}

// Remove removes c and its pending basic.get requests. If c is being resumed, successor is its replacement, and otherwise nil.
func (q *Queue) Remove(c, successor *Consumer) {
	q.dispatcher.remove(c, successor)
	if q.sole == c && successor != nil && !successor.Active {
		q.sole = nil
	}
	if q.closing == c {
		q.closing = nil
		q.host.Schedule()
	}
	q.gets = slices.DeleteFunc(q.gets, func(g pendingGet) bool { return g.c == c })
	if c.queue == nil {
		return
	}
	q.uncount(c)
	q.consumers.remove(c)
	c.queue = nil
	if c.Direct {
		q.direct--
	}
	if c.view != nil {
		q.filters--
		q.choose()
	}
}

// RemoveAll removes and returns the browsers and consumers of a deleted queue.
func (q *Queue) RemoveAll() []*Consumer {
	all := slices.AppendSeq(q.browsers, q.consumers.all())
	for _, c := range all {
		c.Active, c.queue = false, nil
	}
	q.consumers, q.census, q.views = roster{}, census{}, views{}
	q.browsers, q.gets, q.sole, q.closing = nil, nil, nil, nil
	return all
}

// Consumers counts the active consumers.
func (q *Queue) Consumers() int { return q.census.active }

// HasExclusive reports whether an active consumer is exclusive.
func (q *Queue) HasExclusive() bool { return q.census.exclusive > 0 }

// Next returns the consumer with credit whose turn it is, or nil. No consumer with credit has a higher priority.
func (q *Queue) Next() *Consumer { return q.consumers.pick() }

// Connected returns an active consumer whose edge is connected, or nil.
func (q *Queue) Connected() *Consumer { return q.consumers.candidate() }

// Conflicting lists the consumers that cannot coexist with c, because they or c are exclusive. It omits old, the consumer that c resumes.
func (q *Queue) Conflicting(c, old *Consumer) (list []*Consumer) {
	if !c.Active || (!c.Exclusive && !q.HasExclusive()) {
		return nil
	}
	for o := range q.consumers.all() {
		if o.Active && o != old && (o.Exclusive || c.Exclusive) {
			list = append(list, o)
		}
	}
	return list
}
