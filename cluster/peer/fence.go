package peer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// Two processes running on copies of one data directory share a ServerID, so that server could vote twice in one term. Each node therefore
// accepts only the process with the higher epoch or, in a tie, the one that is already connected. The other process is fenced: peers close
// its connections and refuse its calls. It stops when a peer refuses one of its calls, or when it receives, and refuses, a call addressed
// to the accepted process.

// ErrFenced is returned by AwaitFenced.
var ErrFenced = errors.New("another process is running as this node")

// Metadata keys that identify a call's intended recipient process.
const (
	keyToEpoch   = "warren-to-epoch"
	keyToProcess = "warren-to-process"
)

// fence records that this process must stop, because another process is running as the same node.
type fence struct {
	once  sync.Once
	done  chan struct{}
	cause error // set before the done channel is closed
}

// Fence tells this process to stop, because another process is running as this node. The reason describes the evidence.
func (cs *Conns) Fence(reason string) {
	cs.fence.once.Do(func() {
		cs.fence.cause = fmt.Errorf("%w: %s", ErrFenced, reason)
		close(cs.fence.done)
	})
}

// AwaitFenced returns ErrFenced when this process must stop, or nil when ctx ends.
func (cs *Conns) AwaitFenced(ctx context.Context) error {
	if wait.On(ctx, cs.fence.done) {
		return cs.fence.cause
	}
	return nil
}

// fencing returns a refusal error that instructs the calling process to stop.
func fencing(format string, args ...any) error {
	s := status.Newf(codes.PermissionDenied, format, args...)
	detailed, err := s.WithDetails(&pb.ProcessFenced{})
	if err != nil {
		return errors.Join(s.Err(), err)
	}
	return detailed.Err()
}

func isFencing(err error) bool {
	for _, detail := range status.Convert(err).Details() {
		if _, ok := detail.(*pb.ProcessFenced); ok {
			return true
		}
	}
	return false
}

// accepted identifies the one process that may call this node under a given ServerID. It is zero until such a process has called.
type accepted struct {
	epoch     uint64
	process   string
	connected bool
}

func (cs *Conns) knownProcess(serverID string) accepted {
	if a := cs.admission.Load(); a != nil {
		return a.accepted(serverID)
	}
	return accepted{}
}

// outgoing adds the caller's identity and the intended callee to the metadata of a call.
func (c *conn) outgoing(ctx context.Context) context.Context {
	ctx = c.conns.cfg.Identity.attach(ctx, c.id)
	known := c.conns.knownProcess(c.id)
	switch epoch := strconv.FormatUint(known.epoch, 10); {
	case known.connected:
		return metadata.AppendToOutgoingContext(ctx, keyToEpoch, epoch, keyToProcess, known.process)
	case known.epoch > 0:
		return metadata.AppendToOutgoingContext(ctx, keyToEpoch, epoch)
	}
	return ctx
}

// checkCallee refuses an authenticated call if it is addressed to another process with this node's ServerID.
func (a *admission) checkCallee(c claim) error {
	var reason string
	switch own := a.self.Epoch; {
	case c.toEpoch > own:
		reason = fmt.Sprintf("node %s has seen a newer process of %s (epoch %d; this process has epoch %d)", c.node, c.to, c.toEpoch, own)
	case c.toEpoch == own && c.toProcess != "" && c.toProcess != a.self.processText():
		reason = fmt.Sprintf("node %s is connected to another process of %s with the same epoch, %d", c.node, c.to, own)
	default:
		return nil
	}
	if a.conns != nil {
		a.conns.Fence(reason)
	}
	return refusal("%s", reason)
}

// dropOlder closes the connection to a peer if the connected process is older than the given epoch.
func (cs *Conns) dropOlder(serverID string, epoch uint64) {
	c := cs.find(serverID)
	if c != nil && c.link.isUp() && c.epoch.Load() < epoch {
		c.breakConn()
	}
}
