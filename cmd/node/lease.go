package node

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/inprocess"
)

// loginLeaseWait is how long a login waits for the metadata lease.
const loginLeaseWait = time.Second

// current returns when this node has applied every acknowledged change of the metadata. It has
// no timeout of its own: a dead-lettered message that gave up could be overtaken by the next one.
func (n *Node) current(ctx context.Context) error { return n.meta.Lease().Await(ctx, time.Now()) }

// leasedLogins lets a node that was paused or partitioned catch up before it checks
// credentials. If it cannot, the login proceeds with the users that the node has, because
// operators need to reach such a node. AMQP operations check the lease again.
type leasedLogins struct {
	*auth.Checker
	n *Node
}

func (l leasedLogins) Login(ctx context.Context, a auth.Attempt) (*auth.Identity, error) {
	l.awaitLease(ctx)
	return inprocess.Authenticator{Checker: l.Checker}.Login(ctx, a)
}

func (l leasedLogins) Offer(a auth.Attempt) []string {
	return inprocess.Authenticator{Checker: l.Checker}.Offer(a)
}

func (l leasedLogins) LoginPassword(ctx context.Context, user, password string, peer net.Addr) (*auth.Identity, error) {
	l.awaitLease(ctx)
	return l.Checker.LoginPassword(ctx, user, password, peer)
}

func (l leasedLogins) awaitLease(ctx context.Context) {
	select {
	case <-l.n.meta.Ready():
	default:
		return // the node is starting and cannot have a lease yet
	}
	lease, now := l.n.meta.Lease(), time.Now()
	if lease.Covers(now) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, loginLeaseWait)
	defer cancel()
	if err := lease.AwaitUnlessOffline(ctx, now); err != nil {
		l.n.logger.Debug("checking a login against user data that may be out of date", "error", err)
	}
}
