// Package quota enforces cluster-wide quotas for virtual hosts and users. Each node enforces its own share.
//
// Once per Interval, each node measures its publishers and the queues that it leads (Limiter.Tick). It sends the resulting Report to the
// other nodes (Limiter.Receive). Nothing is replicated, and no publish waits for another node's response.
//
//   - A rate quota uses a token bucket on each node. The bucket fills at the node's share of the rate. The share depends on
//     the demand reported by the other nodes (rate.go).
//   - A storage quota limits the total bytes reported by the queue leaders. Between reports, each node may use an equal share
//     of the remaining space (account.go).
//
// Limiter.mu is acquired before account.mu. At most one account is locked at a time.
package quota

import (
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

const (
	// Interval is the time between two reports of a node.
	Interval = 200 * time.Millisecond
	// reportTTL is the lifetime of a report. When a node's last report expires, the node loses its share of each rate quota.
	reportTTL = time.Second
)

// Tenant is a virtual host or a user.
type Tenant struct {
	User bool
	Name string
}

// Scope returns "vhost" or "user".
func (t Tenant) Scope() string {
	if t.User {
		return "user"
	}
	return "vhost"
}

// kind identifies one of a tenant's quotas. The rate quotas have the lowest values.
type kind int

const (
	messageRate kind = iota
	byteRate
	storedBytes
	kinds

	rates = storedBytes
)

var names = [kinds]string{topology.MaxPublishRate, topology.MaxPublishByteRate, topology.MaxStoredBytes}

// limits are a tenant's quotas. A negative value means unlimited.
type limits [kinds]int64

var unlimited = limits{-1, -1, -1}

func limitsOf(configured map[string]int64) limits {
	l := unlimited
	for k, name := range names {
		if n, set := configured[name]; set && n >= 0 {
			l[k] = n
		}
	}
	return l
}

// Cause identifies the quota that is delaying a publish. A Cause is immutable.
type Cause struct {
	// Reason is an explanation for clients and operators. It fits in an AMQP short string.
	Reason string
	// Storage is true for a storage quota and false for a rate quota.
	Storage bool
	// Full means that the quota is exhausted. The publish must wait until messages are removed or the quota changes.
	Full bool
}

// maxNameInReason limits the length of the tenant's name in Cause.Reason, which must fit in 255 bytes.
const maxNameInReason = 128

func newCause(t Tenant, k kind, limit int64, full bool) *Cause {
	name := t.Name
	if len(name) > maxNameInReason {
		name = name[:maxNameInReason] + "..."
	}
	state := "is reached"
	if k == storedBytes && !full {
		state = "may be reached by the messages in flight"
	}
	reason := fmt.Sprintf("quota %s (%d) of %s '%s' %s", names[k], limit, t.Scope(), strings.ToValidUTF8(name, "?"), state)
	return &Cause{Reason: reason, Storage: k == storedBytes, Full: full}
}

// Report holds a node's measurements for one Interval. It is immutable.
type Report struct {
	// Demand has an entry for each tenant that has a rate quota and has published recently.
	Demand map[Tenant]Demand
	// Stored holds the stored bytes by queue group and tenant, for the groups that this node leads. Tenants without a storage quota are
	// omitted. The node's non-durable queues appear under LocalGroup.
	Stored map[uint64]map[Tenant]uint64
}

// LocalGroup stands for a node's non-durable queues in Report.Stored.
const LocalGroup = 0

// Demand is a tenant's usage of its rate quotas on one node.
type Demand struct{ Messages, Bytes RateDemand }

// RateDemand is a node's usage of one rate quota.
type RateDemand struct {
	PerSecond float64
	// Waiting is the number of connections competing for the node's share of the rate quota. It is 0 if the share was sufficient, and at
	// least 1 otherwise.
	Waiting uint32
}

func (d Demand) of(k kind) RateDemand {
	if k == byteRate {
		return d.Bytes
	}
	return d.Messages
}
