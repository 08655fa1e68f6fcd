package adapt

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/inprocess"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/roster"
	"github.com/warrenmq/warren/internal/wait"
)

// Limits implements roster.Limits with the meta group.
type Limits struct{ Meta *meta.Meta }

func (l Limits) VHostConnections(vhost string) (limit int64, set bool) {
	l.Meta.View(func(t *topology.Topology) { limit, set = t.Limits(vhost)[topology.MaxConnections] })
	return limit, set && limit >= 0
}

func (l Limits) UserConnections(user string) (limit int64, set bool) {
	limit, set = l.Meta.UserLimits(user)[meta.MaxConnections]
	return limit, set && limit >= 0
}

// Admission adapts package roster to the core.Admission interface.
type Admission struct {
	Roster *roster.Roster
	Meta   *meta.Meta
}

func (a Admission) Admit(ctx context.Context, i core.Info) (release func(), err error) {
	return a.Roster.Admit(ctx, i.VHost, i.User)
}

func (a Admission) MaxChannels(user string) (limit int, limited bool) {
	most, set := a.Meta.UserLimits(user)[meta.MaxChannels]
	return int(most), set && most >= 0
}

// loginLeaseWait is how long a login waits for the metadata lease, which shows that this node's user data is up to date.
const loginLeaseWait = time.Second

// LeasedLogins delays a login until the node holds the metadata lease, because user data can be stale after a pause or a partition. If the
// wait times out, the login proceeds anyway, so that operators can still log in. Later AMQP operations check the lease again.
type LeasedLogins struct {
	*auth.Checker
	Meta   *meta.Meta
	Logger *slog.Logger
}

// Identify logs in a user named in the configuration, such as the XMPP gateway's user.
func (l LeasedLogins) Identify(ctx context.Context, user string, peer net.Addr) (*auth.Identity, error) {
	l.awaitLease(ctx)
	return l.LoginConfigured(ctx, user, peer)
}

func (l LeasedLogins) Login(ctx context.Context, a auth.Attempt) (*auth.Identity, error) {
	l.awaitLease(ctx)
	return inprocess.Authenticator{Checker: l.Checker}.Login(ctx, a)
}

func (l LeasedLogins) Offer(a auth.Attempt) []string {
	return inprocess.Authenticator{Checker: l.Checker}.Offer(a)
}

func (l LeasedLogins) LoginPassword(ctx context.Context, user, password string, peer net.Addr) (*auth.Identity, error) {
	l.awaitLease(ctx)
	return l.Checker.LoginPassword(ctx, user, password, peer)
}

func (l LeasedLogins) awaitLease(ctx context.Context) {
	if !wait.Closed(l.Meta.Ready()) {
		return // do not wait: a node that is still starting cannot get the metadata lease
	}
	lease, now := l.Meta.Lease(), time.Now()
	if lease.Covers(now) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, loginLeaseWait)
	defer cancel()
	if err := lease.AwaitUnlessOffline(ctx, now); err != nil {
		l.Logger.Debug("checking a login against user data that may be out of date", "error", err)
	}
}
