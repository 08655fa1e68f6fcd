package topology

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/errcode"
)

// Limits holds the cluster-wide limits (compatibility row K9). Zero means unlimited. As in RabbitMQ, they are configured on each node and
// may differ. So that all replicas reach the same result, each command carries the limit of the node that received it.
type Limits struct {
	VHosts    uint64 // vhost_max
	Queues    uint64 // cluster_queue_limit
	Exchanges uint64 // cluster_exchange_limit; includes the predeclared exchanges
}

// Attach copies the vhost, exchange or queue limit into a command that declares such an object. Other commands are returned unchanged.
func (l Limits) Attach(c Command) Command {
	switch c := c.(type) {
	case DeclareVHost:
		c.Max = l.VHosts
		return c
	case DeclareExchange:
		c.Max = l.Exchanges
		return c
	case DeclareQueue:
		c.Max = l.Queues
		return c
	case BindPartitions:
		c.Declare.Max = l.Exchanges
		return c
	case CreateSuperStream:
		c.Limits = Limits{Exchanges: l.Exchanges, Queues: l.Queues}
		return c
	default:
		return c
	}
}

// PredeclaredExchanges is the number of exchanges that a new vhost has.
const PredeclaredExchanges = len(predeclared)

// usage counts the objects of all vhosts that count toward the cluster-wide limits.
type usage struct{ queues, exchanges int }

// Usage returns the current numbers of vhosts, exchanges and queues that count toward the cluster-wide limits.
func (t *Topology) Usage() Limits {
	return Limits{VHosts: uint64(len(t.vhosts)), Queues: uint64(t.used.queues), Exchanges: uint64(t.used.exchanges)}
}

// checkVHostLimit returns an error if the cluster has reached its vhost limit.
func (t *Topology) checkVHostLimit(c DeclareVHost) error {
	if c.Max != 0 && uint64(len(t.vhosts)) >= c.Max {
		return errcode.VHostLimit.Wrap(refuse(ErrPreconditionFailed, "cannot create vhost '%s': vhost limit of %d is reached", c.VHost.Name, c.Max))
	}
	return nil
}

// checkExchangeLimit returns an error if the cluster has reached its exchange limit. A new vhost gets its predeclared
// exchanges regardless of the limit.
func (t *Topology) checkExchangeLimit(c DeclareExchange) error {
	if c.Max == 0 || t.Usage().Exchanges < c.Max {
		return nil
	}
	return errcode.ExchangeLimit.Wrap(refuse(ErrPreconditionFailed, "cannot declare %v: exchange limit of %d is reached",
		exchangeNamed(c.Exchange.VHost, c.Exchange.Name), c.Max))
}

// checkQueueLimits returns an error if the vhost or the cluster has reached its queue limit (compatibility row E36).
func (t *Topology) checkQueueLimits(v *vhost, c DeclareQueue) error {
	return t.checkQueueCount(v, c.Queue.Name, c.Max, 0)
}

// CheckQueueReplacement checks that the limits allow q to be deleted and re-created.
func (t *Topology) CheckQueueReplacement(q *Queue, limits Limits) error {
	v, err := t.vhost(q.VHost)
	if err != nil {
		return err
	}
	return t.checkQueueCount(v, q.Name, limits.Queues, 1)
}

// checkQueueCount checks that the limits allow one more queue in v. The last argument is the number of queues that will be deleted first.
func (t *Topology) checkQueueCount(v *vhost, name string, clusterMax uint64, deleted int) error {
	if IsReplyQueue(name) {
		return nil
	}
	limit, limited := v.limits[MaxQueues]
	if limited && limit >= 0 && int64(v.countedQueues()-deleted) >= limit {
		return errcode.QueueLimit.Wrap(refuse(ErrPreconditionFailed, "cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached", name, v.name, limit))
	}
	if clusterMax == 0 || t.Usage().Queues-uint64(deleted) < clusterMax {
		return nil
	}
	return errcode.QueueLimit.Wrap(refuse(ErrPreconditionFailed, "cannot declare queue '%s': queue limit in cluster (%d) is reached", name, clusterMax))
}

// countedQueues returns the number of queues that count toward limits.
func (v *vhost) countedQueues() int { return len(v.queues) - v.replies }

func (t *Topology) setVHostLimits(c SetVHostLimits) (Result, error) {
	v, err := t.vhost(c.VHost)
	if err != nil {
		return Result{}, err
	}
	for _, name := range slices.Sorted(maps.Keys(c.Limits)) {
		if name != MaxQueues && name != MaxConnections && !slices.Contains(Quotas(), name) {
			return Result{}, refuse(ErrPreconditionFailed, "Unrecognised terms [%s] in limits", Term(name))
		}
	}
	if err := t.RequireQuotas(c.Limits); err != nil {
		return Result{}, err
	}
	if maps.Equal(v.limits, c.Limits) {
		return Result{}, nil
	}
	v.limits = maps.Clone(c.Limits)
	return Result{Changes: []Change{{Kind: VHostChanged, VHost: v.name}}}, nil
}

// Quota names. A quota is a limit that can be set on a virtual host or on a user.
const (
	MaxPublishRate     = "max-publish-rate"      // messages per second
	MaxPublishByteRate = "max-publish-byte-rate" // bytes of message bodies per second
	MaxStoredBytes     = "max-stored-bytes"      // total size, as in queue.Queue.Bytes
)

// Quotas lists the names of the quotas.
func Quotas() []string { return []string{MaxPublishRate, MaxPublishByteRate, MaxStoredBytes} }

// RequireQuotas returns an error if limits includes a quota and the cluster level is too low for quotas.
func (t *Topology) RequireQuotas(limits map[string]int64) error {
	for _, name := range Quotas() {
		if _, set := limits[name]; set {
			return t.RequireLevel(level.Third, "the limit "+name)
		}
	}
	return nil
}
