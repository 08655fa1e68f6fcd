package leader

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/revert"
)

// Config holds an engine's dependencies and options.
type Config struct {
	Log Log
	// Memory is the node's memory budget, or nil for no limit.
	Memory *budget.Budget
	// Term is the Raft term of this leader, or 0 if the log is not replicated.
	Term uint64
	// Reverts is for Warren's own use, and may be nil.
	Reverts *revert.Record
	// Frozen must be set if the group is frozen (see queue.Freeze). The caller replaces the engine when the group freezes or thaws.
	Frozen bool
	// Standby reports whether the cluster is a standby. Only then does a frozen engine discard the dead letters of a deleted queue. The
	// func may be nil.
	Standby func() bool
	// Closing reports whether the cluster is closing its clients for a switchover. That requeues their messages, and the length limits must
	// not drop them. The freeze that follows replaces the engine. Closing may be nil.
	Closing func() bool
	// Edges lists the edges that may hold deliveries from an earlier leader. The engine calls Announce for each. The func may be nil.
	Edges func() []EdgeID
	// Announce notifies an edge that this node is the new leader. attached is true if the edge will resume
	// subscriptions. An error means that the edge could not be reached.
	Announce func(ctx context.Context, edge EdgeID) (attached bool, err error)
	// Resuming reports whether an edge has yet to resume a subscription of a queue that has arrived in the group with the given move. It is
	// required if Edges lists any.
	Resuming func(ctx context.Context, edge EdgeID, id queue.ID, move uint64) (bool, error)
	// EdgeGone reports whether an edge's process is known to have exited. If so, the engine requeues the edge's messages without waiting
	// for its delivery lease to expire. EdgeGone must never return true for a running edge, which could still be delivering them.
	EdgeGone func(EdgeID) bool
	// NetworkStable reports whether this node has had no recent network outages. If so, an unresponsive edge is probably down, and a new
	// leader waits for it only until its delivery lease expires, instead of for Grace. A nil NetworkStable counts as false.
	NetworkStable func() bool
	// Unused is called when a queue has lost its last consumer. It must not block.
	Unused func(queue.ID)
	// Expired is called when a queue has been unused for its expiry period, and periodically after that. It must not
	// block.
	Expired func(queue.ID)
	// Stopping reports whether the process is stopping and will lose the queues. Stopping is nil if the queues outlive the process.
	Stopping func() bool
	// DeadLetter routes one dead-lettered message according to s. It must not block. If DeadLetter is nil, such messages stay pending.
	//
	// The done callback receives one final result, on any goroutine. A nil result means that every target has stored the message, or that
	// there is no target. A *Full error means that a target rejected the message. Any other error causes a retry. Before the final result,
	// the callback may receive *Silent errors, unless an operator is moving the message.
	DeadLetter func(ctx context.Context, s queue.Settings, d Dead, done func(error))
	// TxPeers contacts the other logs in a transaction. If it is nil, only the coordinator can end a transaction.
	TxPeers TxPeers
	// Underway limits the in-flight dead letters across all engines of a node, because their bodies use memory. If Underway is nil, this
	// engine has its own limit.
	Underway *InFlightBytes
	// CountReturns makes every requeue count toward the delivery limit, as in RabbitMQ before 4.3. Otherwise, only
	// failed deliveries count. queue.Settings.Counting overrides it.
	CountReturns bool
	// VHosts counts the messages that are written to disk and read from it. It is nil for an in-memory log.
	VHosts *stats.VHosts
	// Filters counts the work of consumer filters. It may be nil.
	Filters *stats.Filters
	// Releases counts the scheduled messages that became due. It may be nil.
	Releases *stats.Releases
	// DroppedAnnotations counts the AMQP 1.0 "modified" outcomes whose annotations were dropped for exceeding a limit. It may be nil.
	DroppedAnnotations *atomic.Uint64
	// Ledger is notified of the messages that are removed in this term: see queue.State.ObserveLedgers. It may be nil.
	Ledger queue.LedgerObserver
	// SettingsVerified is closed once the queues' settings reflect all definition changes made before this term. If the channel is nil, the
	// settings count as verified.
	SettingsVerified <-chan struct{}
	// CheckSettings is called before the settings remove a message or a queue. It returns nil if they reflect all acknowledged definition
	// changes. Otherwise it returns a channel that is closed when the engine should check again. It must not block, or lock the log's state.
	// If CheckSettings is nil, the settings stay verified.
	CheckSettings func() <-chan struct{}
	// DroppedOutcomes counts the rejections and requeues that still waited for CheckSettings when the engine stopped. It may be nil.
	DroppedOutcomes *atomic.Uint64
	// Grace is how long the engine waits for an unreachable edge before it redelivers that edge's messages. The default
	// is 5 s.
	Grace  time.Duration
	Logger *slog.Logger

	Clock TimeSource // nil: the system clock
}

func (c Config) withDefaults() Config {
	if c.Grace <= 0 {
		c.Grace = 5 * time.Second
	}
	defaults.Set(&c.Logger, slog.Default())
	defaults.Set(&c.Underway, new(InFlightBytes))
	defaults.Set(&c.Edges, func() []EdgeID { return nil })
	defaults.Set(&c.EdgeGone, func(EdgeID) bool { return false })
	defaults.Set(&c.NetworkStable, func() bool { return false })
	defaults.Set(&c.Unused, func(queue.ID) {})
	defaults.Set(&c.Expired, func(queue.ID) {})
	return c
}

// TimeSource returns the cluster time. Use it to create stored timestamps and to compare against them. Use package time to measure
// durations within one process. A nil TimeSource reads the system clock.
type TimeSource func() time.Time

// Now returns the cluster time.
func (s TimeSource) Now() time.Time {
	if s == nil {
		return time.Now()
	}
	return s()
}

// Until returns the duration until the cluster time is t.
func (s TimeSource) Until(t time.Time) time.Duration { return t.Sub(s.Now()) }
