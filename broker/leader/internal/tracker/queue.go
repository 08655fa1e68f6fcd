package tracker

import (
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/store"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/budget"
)

// Env is shared by all queues of an engine.
type Env struct {
	Loop         *loop.Loop
	Memory       *budget.Budget // nil: unlimited
	Store        *store.Reader
	Batch        *control.Batch
	Now          func() time.Time // the cluster time
	Since        time.Time        // the cluster time at which this leader started
	CountReturns bool             // see leader.Config
	Closing      func() bool      // see leader.Config
	Away         atomic.Int64     // number of messages, across all queues, that are unacknowledged or being settled

	// Trimmed is called some time after retention has shortened a stream with stored offsets. since is its earlier first sequence number.
	Trimmed func(id queue.ID, since uint64)

	search search
	steps  int // what is left of the shared allowance; see steps.go
}

// Host is the engine's side of one Queue.
type Host interface {
	// Schedule and ScheduleIn request another pass over the queue.
	Schedule()
	ScheduleIn(time.Duration)
	// Continue requests another pass because this one has used up its allowance of steps. The caller may hold the state's lock.
	Continue()
	// Count adds to the queue's statistics, and StatsChanged marks them as outdated.
	Count(event stats.Event, n int)
	StatsChanged()
	// UnackedChanged requests a call of ReportUnacked before the next batch is proposed.
	UnackedChanged()
	// SettingsCurrent reports whether the settings may be used to remove a message. If not, the host calls Queue.Resume later.
	SettingsCurrent() bool
}

// Observer lets a dispatcher keep its own index of the messages up to date.
type Observer interface {
	// Claiming is called when a reconnecting edge reports that it still holds a message. If it returns false, the message stays ready.
	Claiming(by *Holder, it queue.Item) bool
	// Settled is called when a message stops being unacknowledged, whatever its outcome. Only an out-of-order dispatcher gets the call.
	Settled(seq uint64)
	// Returning is called when a holder requeues a message, before the requeue is committed.
	Returning(seq uint64)
	// Released is called after Returning if no client has seen the message. Such a requeue needs no commit.
	Released(seq uint64)
	// Ready is called when a message becomes ready again, for example after a requeue or a retry delay.
	Ready(seq uint64, priority uint8)
	// Discarding is called before a ready message is removed without a delivery.
	Discarding(f control.Fate, it queue.Item)
	// Committed is called when a settlement has been applied.
	Committed(s *control.Settlement)
	// Purged is called when a purge has been applied.
	Purged()
}

// Queue tracks the messages of one queue.
type Queue struct {
	Mark Mark
	// Stalled is set by the dispatcher while a consumer waits for messages that cannot be delivered yet. To keep those messages for the
	// consumer, the length limit is suspended, and new messages may outlive their TTL by ExpiryGrace.
	Stalled bool
	Excess  *Excess   // nil for most queues
	Since   time.Time // retry delays that began after this time are known; it is Env.Since unless the queue has moved here

	env        *Env
	host       Host
	observer   Observer
	outOfOrder bool // the dispatcher may skip ready messages, as with message groups, a fair key or filters
	id         queue.ID
	settings   *queue.Settings
	next       uint64 // the queue's next sequence number as of the last Sync
	epochStart uint64 // the first sequence number of the recovery epoch

	suspended  bool // a removal is due, but waits until the settings are verified
	overflowed bool // one of those removals is due to a length limit

	allowance
	readyIndex
	deliveries
	settlements
	retries     retries
	expiry      expiryState
	indexMemory indexMemory
	head        head
	trimmed     *trimmed // nil unless a call of Env.Trimmed is due
}

// New starts tracking sq. Earlier leaders may have delivered messages up to seenBefore. The caller must keep settings
// up to date, and call Sync and Observe before any other method.
func New(env *Env, host Host, sq *queue.Queue, settings *queue.Settings, seenBefore uint64) *Queue {
	q := &Queue{Since: env.Since, env: env, host: host, id: sq.ID(), settings: settings, Mark: Mark{delivered: seenBefore, seenBefore: seenBefore}}
	q.settled = sq.NextSeq() - 1 - sq.Messages()
	q.passNext = sq.NextSeq()
	q.expiry.fresh = sq.NextSeq() // existing messages get no ExpiryGrace, because no consumer was waiting for them
	return q
}

// Observe sets the dispatcher that is notified of message state changes. outOfOrder is true if it uses DeliverOutOfOrder.
func (q *Queue) Observe(o Observer, outOfOrder bool) {
	if outOfOrder && !q.outOfOrder {
		q.IndexLeaving() // an out-of-order dispatcher rescans delivered messages, and must not mistake those being settled for ready
	}
	q.observer, q.outOfOrder = o, outOfOrder
}

// Sync catches up with the applied log entries.
func (q *Queue) Sync(sq *queue.Queue) {
	q.next, q.epochStart = sq.NextSeq(), sq.NextSeq()-sq.Published()
	q.syncIndex(sq)
	q.Mark.reserved = max(q.Mark.reserved, sq.Mark())
	q.expiry.timed = sq.Timed()
}

// Reconfigure applies changed settings to the existing messages.
func (q *Queue) Reconfigure(before *queue.Settings) {
	if before.MessageTTL != q.settings.MessageTTL || before.Name != q.settings.Name {
		q.expiry.restart()
	}
	if !before.MaxLengthBytes.Set && q.settings.MaxLengthBytes.Set {
		q.readUnackedSizes()
	}
	q.lastReported.known = false
	q.head = head{trimming: q.head.trimming}
}

// Close removes a deleted queue's messages from Env.Away and from the memory budget.
func (q *Queue) Close() {
	q.env.Away.Add(-int64(q.unacked.Len() + q.leaving))
	q.ReleaseMemory()
}

// Next returns the queue's next sequence number as of the last Sync.
func (q *Queue) Next() uint64 { return q.next }

// Taken reports whether message seq is being settled, is held by a consumer, or is in a retry delay.
func (q *Queue) Taken(seq uint64) bool {
	return q.IsUnacked(seq) || q.retries.waits(seq) || q.gone.Has(seq)
}

func (q *Queue) until(t time.Time) time.Duration { return t.Sub(q.env.Now()) }
