package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/internal/budget"
)

// Config holds a Broker's dependencies and limits. Publisher, Definitions, Queues, Authenticator and Routes are required. The other fields
// have the defaults given in their comments.
type Config struct {
	Publisher     Publisher
	Capacity      Capacity // reports when the Publisher would block; nil if the Publisher never blocks
	Reserver      Reserver // nil if the Publisher never waits for memory
	Definitions   Definitions
	Queues        Queues
	Authenticator Authenticator
	Routes        *routing.Table // the caller must update it whenever Definitions changes

	Clock leader.TimeSource // nil: the system clock

	InDoubt func() topology.Doubt // nil: no queue is ever in doubt

	Streams Streams // zero: streams have only the features of cluster level 3

	Committer Committer       // nil: transactions are not atomic
	Lease     Lease           // nil: Definitions are always current
	Alarms    Alarms          // nil: there are no alarms
	Quotas    *quota.Limiter  // nil: there are no quotas
	Memory    *budget.Budget  // nil: memory is unlimited
	Admission Admission       // nil: virtual hosts and users have no limits
	Cleanup   Cleanup         // nil: declares do not wait for pending removals
	Events    Events          // nil: there are no events
	Firehose  Firehose        // nil: nothing is traced
	Removals  *removal.Record // nil: unroutable messages are not recorded
	Stats     *stats.Node     // if nil, the counts are discarded
	Logger    *slog.Logger    // default slog.Default()
	// ChannelsElsewhere counts a user's channels on other nodes. It must enforce its own timeout. It is called only for users with a
	// channel limit.
	ChannelsElsewhere func(ctx context.Context, user string) int
	// Changed is called for each change that a client makes to the definitions, except for exclusive server-named
	// queues.
	Changed func(*Info, topology.Change)
	// Replicas returns the node names of a queue's leader and replicas. An unknown leader is "". If Replicas is nil, all queues are on this
	// node.
	Replicas func(*topology.Queue) (leader string, replicas []string)
	// ClusterID returns the cluster ID, which helps shovels identify a stream. If ClusterID is nil, Subscriber.Origin stays empty.
	ClusterID func() string
	// Closed returns the reason why the cluster admits no clients, such as being a standby, or "". It may be nil. See
	// Broker.DisconnectIfClosed.
	Closed func() string
	// Home identifies this process in the definitions of its transient queues. If the cluster drops those, their clients are disconnected.
	Home leader.EdgeID

	Node string // this node's name in error texts and in the header x-routed-by; default "warren"

	Interceptors message.Interceptors

	LoginPenalty   time.Duration // delay before closing after a failed login; default 3 s
	WriteTimeout   time.Duration // for a write to a client that is not reading; default 30 s
	CallTimeout    time.Duration // per call to Definitions or Queues; default 5 s
	PublishTimeout time.Duration // how long a publish may wait for the Lease; default 30 s; negative: no limit
	// ConsumerTimeout is the ack timeout of a delivery, unless the consumer or its queue overrides it. The default is 30 min. A negative
	// value disables the timeout.
	ConsumerTimeout time.Duration
	// ConsumerTimeoutAction applies unless the consumer or its queue sets an action. It may be empty.
	ConsumerTimeoutAction policy.TimeoutAction

	MaxConnections   int    // default 50,000
	MaxChannels      int    // across all connections; 0: no limit
	MaxConsumers     int    // per session; 0: no limit
	MaxMessageBytes  uint64 // body size limit; default 16 MiB
	MaxPropertyBytes int    // size limit for encoded properties, which must fit one AMQP frame; default 131,052
	// AssemblyBytes limits the partial messages and open transactions of one connection (default 4 * MaxMessageBytes).
	AssemblyBytes uint64
	// AssemblyTotal limits the partial messages and open transactions of all connections together (default 1 GiB). Above this limit,
	// connections wait and take turns to finish their messages and transactions.
	AssemblyTotal uint64
	// DeliveryWindow is the byte credit per consumer (default 1 MiB). DeliveryBudget is the total credit per connection (default 16 MiB).
	// Once that total is used up, further consumers get only a small amount of credit.
	DeliveryWindow, DeliveryBudget int64

	// Unsampled promises that Broker.Sample is never called. The broker then does not track active connections for sampling.
	Unsampled bool
	// RelaxedRedeclare lets clients redeclare an existing quorum queue as a classic queue.
	RelaxedRedeclare bool
	// ReviseQueues lets a declare change the arguments of an existing queue, as topology.Revise allows.
	ReviseQueues bool
}

func (c Config) withDefaults() Config {
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Stats == nil {
		c.Stats = new(stats.Node)
	}
	if c.Lease == nil {
		c.Lease = standalone{}
	}
	c.Node = cmp.Or(c.Node, "warren")
	c.LoginPenalty = cmp.Or(c.LoginPenalty, auth.LoginPenalty)
	c.WriteTimeout = cmp.Or(c.WriteTimeout, 30*time.Second)
	c.CallTimeout = cmp.Or(c.CallTimeout, 5*time.Second)
	c.PublishTimeout = cmp.Or(c.PublishTimeout, 30*time.Second)
	c.ConsumerTimeout = cmp.Or(c.ConsumerTimeout, 30*time.Minute)
	c.MaxConnections = cmp.Or(c.MaxConnections, 50_000)
	c.MaxMessageBytes = cmp.Or(c.MaxMessageBytes, 16<<20)
	c.MaxPropertyBytes = cmp.Or(c.MaxPropertyBytes, 131_052)
	c.AssemblyBytes = cmp.Or(c.AssemblyBytes, 4*c.MaxMessageBytes)
	c.AssemblyTotal = cmp.Or(c.AssemblyTotal, max(1<<30, c.AssemblyBytes))
	c.DeliveryWindow = cmp.Or(c.DeliveryWindow, 1<<20)
	c.DeliveryBudget = cmp.Or(c.DeliveryBudget, 16<<20)
	return c
}

// Validate reports missing dependencies and invalid limits.
func (c Config) Validate() error {
	var missing error
	if c.Publisher == nil || c.Definitions == nil || c.Queues == nil || c.Authenticator == nil || c.Routes == nil {
		missing = errors.New("core: Config requires Publisher, Definitions, Queues, Authenticator and Routes")
	}
	return errors.Join(missing, c.ValidateLimits())
}

// ValidateLimits is like Validate, but skips the checks that need a running node.
func (c Config) ValidateLimits() error {
	c = c.withDefaults()
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(c.MaxMessageBytes <= message.MaxBodyBytes, "max message size %d is above %d", c.MaxMessageBytes, message.MaxBodyBytes)
	check(c.AssemblyBytes >= c.MaxMessageBytes, "assembly bytes %d are below the max message size", c.AssemblyBytes)
	check(c.AssemblyTotal >= c.AssemblyBytes, "assembly total %d is below that of one connection", c.AssemblyTotal)
	check(c.MaxChannels >= 0 && c.MaxConsumers >= 0, "limits of channels and consumers must not be negative")
	check(c.MaxConnections > 0, "connection limits must be positive")
	check(c.DeliveryWindow > 0 && c.DeliveryBudget > 0, "delivery window and budget must be positive")
	check(c.LoginPenalty > 0, "login penalty %v is not positive", c.LoginPenalty)
	check(c.WriteTimeout > 0, "write timeout %v is not positive", c.WriteTimeout)
	check(c.CallTimeout > 0, "call timeout %v is not positive", c.CallTimeout)
	action := string(c.ConsumerTimeoutAction)
	check(action == "" || policy.ParseTimeoutAction(action) != "", "consumer timeout action %q is not one of cancel and close", action)
	return errors.Join(errs...)
}
