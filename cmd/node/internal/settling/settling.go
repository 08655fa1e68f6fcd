// Package settling makes a node that stops, drains or resets wait for the settlements that it has read from its clients. Only this node has
// them until they are committed, and their messages are delivered again if it exits first.
//
// Unstored stream offsets count as settlements. Requeues that the shutdown causes do not, because a leader requeues the messages of an
// exited node anyway. A waiting node announces nodestate.FlagSettling, so that other stopping nodes keep their replicas running. Releases
// up to 0.3.0 neither send nor honor that flag.
package settling

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	poll = 5 * time.Millisecond
	// publishWait limits the wait for publishes. No client relies on them without a confirm, so a failure is not reported.
	publishWait = time.Second
	// peerWait limits the wait for the settlements of other nodes that are stopping too.
	peerWait = 3 * time.Second
	// commandWait limits the wait of a drain or a reset.
	commandWait = 5 * time.Second
	// stopWait limits the wait of a stop, even if the node's stop timeout is longer.
	stopWait = 20 * time.Second
)

// ErrUncommitted means that settlements were not committed in time.
var ErrUncommitted = errors.New("settlements are not committed")

// Settler waits for this node's settlements.
type Settler struct {
	Edge     *edge.Edge
	Tracker  *cluster.StreamTracker
	Liveness *cluster.Liveness
	View     *view.View
	Flags    *nodestate.Flags
}

// Await waits briefly for the settlements of a node that keeps running, and so keeps retrying them. It fails with ErrUncommitted.
func (s *Settler) Await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, commandWait)
	defer cancel()
	return s.await(ctx)
}

// BeginStop asks the nodes that stop at the same time to keep their replicas running until this node has called FinishStop.
func (s *Settler) BeginStop() { s.announce(true) }

// FinishStop waits until the settlements are committed, or fails with ErrUncommitted. Call it after the front ends have stopped.
func (s *Settler) FinishStop(deadline time.Time) error {
	ctx, cancel := context.WithTimeout(context.Background(), min(time.Until(deadline), stopWait))
	defer cancel()
	err := s.await(ctx)
	s.announce(false)
	ctx, cancel = context.WithTimeout(ctx, peerWait)
	defer cancel()
	for s.peerIsSettling() && wait.Sleep(ctx, poll) {
	}
	return err
}

func (s *Settler) announce(settling bool) {
	s.Flags.Settling.Store(settling)
	s.Flags.Announce(nil)
}

func (s *Settler) peerIsSettling() bool {
	return slices.ContainsFunc(s.View.Others(), func(id string) bool { return s.View.Announced(id, nodestate.FlagSettling) })
}

func (s *Settler) await(ctx context.Context) error {
	began := time.Now()
	_, failedBefore := s.Tracker.Unstored()
	for {
		var messages, offsets int
		waits := time.Since(began) < publishWait && slices.ContainsFunc(s.Edge.Publishing(began), s.mayCommit)
		for t, n := range s.Edge.Uncommitted() {
			if s.mayCommit(t) {
				waits = true
			} else if t.Group == 0 {
				continue // the transient queues are gone
			}
			messages += n
		}
		unstored, failed := s.Tracker.Unstored()
		for group, n := range unstored {
			offsets += n
			waits = waits || s.mayCommit(edge.Target{Group: group})
		}
		offsets += int(failed - failedBefore)
		switch {
		case waits && wait.Sleep(ctx, poll):
		case messages+offsets == 0:
			return nil
		default:
			return fmt.Errorf("%w because their queues are unavailable: %d acknowledgements, rejections or requeues, and %d stream offsets",
				ErrUncommitted, messages, offsets)
		}
	}
}

// mayCommit reports whether a target is worth waiting for. It is not if its transient queues are gone, or if an operator has stopped so
// many of its replicas that it has no majority. A replica that has failed may be restarted in time.
func (s *Settler) mayCommit(t edge.Target) bool {
	if t.Group == 0 {
		return !s.Liveness.Exited(leader.EdgeID{Node: t.Home, Epoch: t.Epoch})
	}
	replicas := s.View.Replicas(t.Group)
	stopped := xslices.Count(s.View.Peers(), func(p cluster.Peer) bool {
		return slices.Contains(replicas, p.ID.Node) && s.Liveness.Exited(p.ID) && s.View.Announced(p.ID.Node, nodestate.FlagShuttingDown)
	})
	return stopped == 0 || len(replicas)-stopped > len(replicas)/2
}
