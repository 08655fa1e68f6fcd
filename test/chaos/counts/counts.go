// Package counts tests queues with different replica counts on a primary that has a standby. An operator declares, changes and deletes the
// queues. Each fault leaves some of them without a majority on one of the clusters, and stays until the others have made progress on both.
package counts

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/internal/wait"
)

// The sizes of the clusters. The standby has too few nodes for the highest count.
const PrimaryNodes, StandbyNodes = 5, 3

const (
	// maxLag is the pair's --max-lag. Each fault lasts longer.
	maxLag     = 15 * time.Second
	pollPeriod = 500 * time.Millisecond
)

var replicaCounts = []int{1, 2, 3, 5}

// ErrViolated means that a check has failed. The history has the violation.
var ErrViolated = errors.New("a check has failed")

// Side is one of the two clusters.
type Side int

// The sides.
const (
	Primary Side = iota
	Standby
)

func (s Side) String() string { return [...]string{"primary", "standby"}[s] }

// Pair runs the operator and the checks. Call Start, then Prepare, RequireProgress and Recover for each fault, and then Finish.
type Pair struct {
	Beds     [2]*testbed.Testbed // by Side
	Clients  *workload.Clients   // of the primary
	Recorder *history.Recorder
	Rand     *rand.Rand
	Limit    time.Duration // for each step; it only guards against a hang

	// The first queue keeps the highest count and all its messages, so that every fault has a copy whose progress can be checked.
	queues   []*queue
	declared int
	layouts  [2]layout // as of the start of the fault
	doomed   string    // a drained queue, which is deleted during the fault
	moving   *queue    // its move starts just before the fault, so its group is unknown; nil if there is none
}

type queue struct {
	*workload.CountedQueue
	replicas int
}

// site returns a cluster without the given nodes.
func (p *Pair) site(side Side, down ...int) *promotion.Site {
	s := &promotion.Site{Name: "the " + side.String(), Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}}
	for i, n := range p.Beds[side].Nodes {
		if addr := net.JoinHostPort(testbed.Host(n.ID), workload.HTTPPort); !slices.Contains(down, i+1) {
			s.Nodes = append(s.Nodes, promotion.Node{HTTP: addr, Link: addr})
		}
	}
	return s
}

// require calls try with the attempts 0, 1 and so on. If none succeeds within the limit, it records a violation.
func (p *Pair) require(ctx context.Context, kind history.Kind, try func(attempt int) error) error {
	for attempt, deadline := 0, time.Now().Add(p.Limit); ; attempt++ {
		err := try(attempt)
		if err == nil {
			return nil
		}
		if cause := wait.Sleep(ctx, pollPeriod); cause != nil {
			return cause
		}
		if time.Now().After(deadline) {
			p.Recorder.Record(history.Event{Type: history.CheckFailed, Name: string(kind), Detail: fmt.Sprintf("after %s: %v", p.Limit, err)})
			return fmt.Errorf("%w: %w", ErrViolated, err)
		}
	}
}

func (p *Pair) tally(count int, format string, args ...any) {
	p.Recorder.Record(history.Event{Type: history.Tally, Name: fmt.Sprintf(format, args...), Count: count})
}

func (p *Pair) note(queue, format string, args ...any) {
	p.Recorder.Record(history.Event{Type: history.Note, Queue: queue, Detail: fmt.Sprintf(format, args...)})
}

// steps runs functions in order until one fails.
func steps(ctx context.Context, all ...func(context.Context) error) error {
	for _, step := range all {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Start attaches the standby, and declares two queues of each count. The nodes must be running. The caller must call Stop in any case.
func (p *Pair) Start(ctx context.Context) error {
	primary, standby := p.site(Primary), p.site(Standby)
	follow := standby.FollowRequest(primary)
	follow.MaxLagSeconds = maxLag.Seconds()
	err := steps(ctx, p.readLayouts, primary.AddLinkUser, func(ctx context.Context) error {
		return standby.Insist(ctx, http.MethodPut, "/api/standby", follow)
	}, standby.CatchUp)
	for _, count := range slices.Backward(slices.Repeat(replicaCounts, 2)) {
		if err == nil {
			err = p.declare(ctx, p.anyNode(), count)
		}
	}
	return err
}

// Stop ends the clients.
func (p *Pair) Stop() {
	for _, q := range p.queues {
		q.Stop()
	}
}

func (p *Pair) anyNode() int { return 1 + p.Rand.IntN(PrimaryNodes) }

func (p *Pair) declare(ctx context.Context, node, replicas int) error {
	p.declared++
	name, kept := fmt.Sprint("counted-", p.declared), p.declared == 1 || p.Rand.IntN(2) == 0
	p.note(name, "declare through n%d with the replica count %d", node, replicas)
	q, err := p.Clients.StartCountedQueue(ctx, name, node, replicas, kept)
	if err == nil {
		p.queues = append(p.queues, &queue{q, replicas})
		p.tally(1, "queues declared with the replica count %d", replicas)
	}
	return err
}

// drawCount gives any queue but the first another count. It is for the caller to move the queue.
func (p *Pair) drawCount() *queue {
	q := p.queues[1+p.Rand.IntN(len(p.queues)-1)]
	others := slices.DeleteFunc(slices.Clone(replicaCounts), func(count int) bool { return count == q.replicas })
	q.replicas = others[p.Rand.IntN(len(others))]
	return q
}

// move requests a move to a random node with the queue's count. It waits until the move has started, or until it has completed.
func (p *Pair) move(ctx context.Context, q *queue, complete bool) error {
	request := moveplan.Request{Node: fmt.Sprint("n", p.anyNode()), Replicas: q.replicas}
	p.note(q.Name, "move to %s with the replica count %d", request.Node, q.replicas)
	err := p.require(ctx, history.Stuck, func(node int) error {
		var plan moveplan.Plan
		err := p.site(Primary).JSON(ctx, node, http.MethodPut, "/api/warren/queues/%2F/"+q.Name+"/move", request, &plan)
		if err == nil && complete && plan.From != plan.To {
			err = fmt.Errorf("%s is still moving from group %d to group %d", q.Name, plan.From, plan.To)
		}
		return err
	})
	if err == nil && complete {
		p.tally(1, "queues changed to the replica count %d", q.replicas)
	}
	return err
}

// retire consumes all messages of a queue, and stops its clients.
func (p *Pair) retire(ctx context.Context, q *queue) error {
	defer q.Stop()
	p.queues = slices.DeleteFunc(p.queues, func(other *queue) bool { return other == q })
	q.Drain()
	return p.require(ctx, history.Lost, func(int) error { return q.Drained() })
}

func (p *Pair) delete(ctx context.Context, name string, down ...int) error {
	p.note(name, "delete")
	return p.require(ctx, history.Stuck, func(node int) error {
		status, response, err := p.site(Primary, down...).Call(ctx, node, http.MethodDelete, "/api/queues/%2F/"+name, nil)
		if err == nil && status != http.StatusNoContent && status != http.StatusNotFound {
			err = fmt.Errorf("delete %s: status %d: %.300s", name, status, response)
		}
		return err
	})
}

// Prepare declares queues, changes some counts, and drains a queue. It returns a node of the given cluster without which another queue has
// no majority.
func (p *Pair) Prepare(ctx context.Context, side Side) (victim int, err error) {
	change := func(ctx context.Context) error { return p.move(ctx, p.drawCount(), true) }
	if err := steps(ctx, p.refill, change, change, p.checkCounts); err != nil {
		return 0, err
	}
	// A higher count makes the copy's whole group grow, so the other copies in it would be in doubt during a fault of the standby.
	if side == Primary {
		p.moving = p.drawCount()
	}
	if victim, err = p.chooseVictim(ctx, side); err != nil {
		return 0, err
	}
	doomed, err := p.chooseDoomed(ctx, side, victim)
	if err != nil {
		return 0, err
	}
	p.doomed = doomed.Name
	if err := p.retire(ctx, doomed); err != nil || p.moving == nil {
		return victim, err
	}
	return victim, p.move(ctx, p.moving, false)
}

func (p *Pair) refill(ctx context.Context) (err error) {
	for err == nil && len(p.queues) < 2*len(replicaCounts) {
		err = p.declare(ctx, p.anyNode(), replicaCounts[p.Rand.IntN(len(replicaCounts))])
	}
	return err
}

// chooseVictim adds a queue with one replica if all queues have a majority without any one node.
func (p *Pair) chooseVictim(ctx context.Context, side Side) (int, error) {
	candidates := func() (nodes []int) {
		for _, q := range p.queues {
			if replicas := p.layouts[side].replicas(q.Name); q != p.moving && len(replicas) < defaultReplicas {
				nodes = append(nodes, replicas...)
			}
		}
		return nodes
	}
	if len(candidates()) == 0 {
		all := []func(context.Context) error{func(ctx context.Context) error { return p.declare(ctx, p.anyNode(), 1) }, p.checkCounts}
		if side == Standby {
			all = slices.Insert(all, 0, p.emptyGrownGroups, p.checkGroups)
		}
		if err := steps(ctx, all...); err != nil {
			return 0, err
		}
	}
	nodes := candidates()
	if len(nodes) == 0 {
		return 0, fmt.Errorf("no queue has fewer than %d replicas on the %s", defaultReplicas, side)
	}
	return nodes[p.Rand.IntN(len(nodes))], nil
}

// emptyGrownGroups deletes the queues whose copies are in groups of size 1. Those groups have grown, and a new copy would join one of them.
func (p *Pair) emptyGrownGroups(ctx context.Context) error {
	l := p.layouts[Standby]
	return p.remove(ctx, slices.DeleteFunc(slices.Clone(p.queues), func(q *queue) bool { return l.groups[l.queues[q.Name]].size != 1 }))
}

// chooseDoomed returns the queue to delete during the fault. Another queue without a majority must remain.
func (p *Pair) chooseDoomed(ctx context.Context, side Side, victim int) (*queue, error) {
	available, unavailable := p.split(side, victim)
	switch {
	case len(unavailable) > 1:
		return unavailable[p.Rand.IntN(len(unavailable))], nil
	case len(available) > 1 && p.Rand.IntN(2) == 0:
		return available[1+p.Rand.IntN(len(available)-1)], nil
	}
	// On the primary, this queue's deletion often empties a group whose node is down.
	if err := p.declare(ctx, victim, 1+p.Rand.IntN(2)); err != nil {
		return nil, err
	}
	return p.queues[len(p.queues)-1], p.checkCounts(ctx)
}

// split divides the queues by whether they have a majority without the given nodes. It leaves out the moving queue.
func (p *Pair) split(side Side, down ...int) (available, unavailable []*queue) {
	for _, q := range p.queues {
		switch {
		case q == p.moving:
		case p.layouts[side].hasMajority(q.Name, down...):
			available = append(available, q)
		default:
			unavailable = append(unavailable, q)
		}
	}
	return available, unavailable
}

// Recover requires that all queues work again, and that the standby has caught up with all of them. The fault must have been repaired.
func (p *Pair) Recover(ctx context.Context) error {
	if err := p.readLayouts(ctx); err != nil {
		return err
	}
	if q := p.moving; q != nil {
		if err := p.move(ctx, q, true); err != nil {
			return err
		}
		p.moving = nil
		p.tally(1, "changes of a count that began just before a fault")
	}
	return steps(ctx, func(ctx context.Context) error { return p.requireConfirms(ctx, p.queues) }, p.checkCopies)
}

// Finish checks the number of groups with the remaining queues, and again after it has drained and deleted them.
func (p *Pair) Finish(ctx context.Context) error {
	removeAll := func(ctx context.Context) error { return p.remove(ctx, slices.Clone(p.queues)) }
	return steps(ctx, p.checkCounts, p.checkGroups, removeAll, p.checkCopies, p.checkGroups)
}

// remove drains and deletes queues.
func (p *Pair) remove(ctx context.Context, queues []*queue) error {
	for _, q := range queues {
		if err := p.retire(ctx, q); err != nil {
			return err
		}
		if err := p.delete(ctx, q.Name); err != nil {
			return err
		}
	}
	p.tally(len(queues), "queues deleted without a fault")
	return nil
}
