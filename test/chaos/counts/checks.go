package counts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

// RequireProgress runs while the given nodes of one cluster are out of service. It deletes a queue, and waits until the queues without a
// majority have driven the lag above maxLag. All other queues must then get new confirms, and their copies must advance.
func (p *Pair) RequireProgress(ctx context.Context, side Side, nodes ...int) error {
	var down [2][]int
	down[side] = nodes
	available, unavailable := p.split(side, nodes...)
	if len(available) == 0 || len(unavailable) == 0 {
		return fmt.Errorf("the fault tests nothing: %d queues have a majority, and %d have none", len(available), len(unavailable))
	}
	primary, copies := p.site(Primary, down[Primary]...), p.site(Standby, down[Standby]...)
	if err := p.delete(ctx, p.doomed, down[Primary]...); err != nil {
		return err
	}
	if p.layouts[Primary].hasMajority(p.doomed, down[Primary]...) {
		p.tally(1, "queues deleted during a fault, with a majority")
	} else {
		p.tally(1, "queues deleted during a fault, without a majority")
	}
	err := p.requireStatus(ctx, history.WrongCopy, primary, func(s standby.Status) error {
		// The cluster can begin to move a replica just before the fault. The additional voter may then keep a group's majority.
		if err := p.rereadReplicas(ctx, side, nodes); err != nil {
			return err
		}
		available, unavailable = p.split(side, nodes...)
		if len(unavailable) > 0 && (s.LagSeconds == nil || *s.LagSeconds <= maxLag.Seconds()) {
			return errors.New("the lag does not show that queues are unavailable")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if len(unavailable) == 0 {
		p.tally(1, "faults in which a moving replica kept the majority of all queues")
	}
	since := time.Now()
	err = steps(ctx,
		func(ctx context.Context) error { return p.requireConfirms(ctx, available) },
		func(ctx context.Context) error {
			return p.requireStatus(ctx, history.Stalled, copies, func(s standby.Status) error { return checkBehind(s, since, available, unavailable) })
		},
		func(ctx context.Context) error { return p.requireLongerCopies(ctx, copies, available) })
	if err == nil {
		p.tally(len(unavailable), "queues without a majority on the %s, which the standby named", side)
		p.tally(len(available), "queues with a majority that got confirms and a later recovery point during a fault of the %s", side)
	}
	return err
}

// rereadReplicas updates a cluster's layout from a node that is in service.
func (p *Pair) rereadReplicas(ctx context.Context, side Side, down []int) error {
	node := 1
	for slices.Contains(down, node) {
		node++
	}
	s, err := p.Beds[side].Nodes[node-1].Status(ctx)
	if err == nil {
		p.layouts[side].place(s.Groups)
	}
	return err
}

func (p *Pair) requireStatus(ctx context.Context, kind history.Kind, site *promotion.Site, check func(standby.Status) error) error {
	return p.require(ctx, kind, func(node int) error {
		status, err := site.Status(ctx, node)
		if err != nil {
			return err
		}
		if err := check(status); err != nil {
			return fmt.Errorf("%w; %s reports %s", err, site.Name, promotion.Describe(status))
		}
		return nil
	})
}

// checkBehind returns nil if the standby has copied the available queues after the given time, and names the others.
func checkBehind(s standby.Status, since time.Time, available, unavailable []*queue) error {
	causes := map[string]string{}
	for _, q := range s.QueuesBehind {
		causes[q.Name] = q.Cause
	}
	for _, q := range unavailable {
		if causes[q.Name] != "unavailable" {
			return fmt.Errorf("%s has no majority, but is not listed as unavailable", q.Name)
		}
	}
	for _, q := range available {
		// A waiting copy still gets new messages. All queues of a group wait after it has changed its leader.
		if cause := causes[q.Name]; cause != "" && cause != "waiting" {
			return fmt.Errorf("%s has a majority on both clusters, but is listed as %s", q.Name, cause)
		}
	}
	point := s.OthersRecoveryPoint
	if len(unavailable) == 0 && len(s.QueuesBehind) == 0 && s.RecoveryPoint != nil {
		point = *s.RecoveryPoint
	}
	if !point.After(since) {
		return errors.New("the recovery point of the queues with a majority does not advance")
	}
	return nil
}

// requireConfirms requires that each queue confirms a message that is sent after the start of this call.
func (p *Pair) requireConfirms(ctx context.Context, queues []*queue) error {
	since := p.Recorder.Now()
	return p.require(ctx, history.Stalled, func(int) (err error) {
		for _, q := range queues {
			if !q.ConfirmedSince(since) {
				err = errors.Join(err, fmt.Errorf("%s has a majority on both clusters, but gets no confirm", q.Name))
			}
		}
		return err
	})
}

// requireLongerCopies requires that the copy of each kept queue grows, at least to the number of messages that are confirmed by now.
func (p *Pair) requireLongerCopies(ctx context.Context, copies *promotion.Site, queues []*queue) error {
	want := map[string]int{}
	for _, q := range queues {
		if q.Kept {
			want[q.Name] = len(q.Confirmed())
		}
	}
	first := map[string]int{}
	err := p.require(ctx, history.Stalled, func(node int) (err error) {
		for name, confirmed := range want {
			var q struct{ Messages *int }
			if err := copies.JSON(ctx, node, http.MethodGet, "/api/queues/%2F/"+name+"?columns=messages", nil, &q); err != nil {
				return err
			}
			if q.Messages == nil {
				return fmt.Errorf("the standby does not know the length of %s", name)
			}
			if _, seen := first[name]; !seen {
				first[name] = *q.Messages
			}
			if *q.Messages < max(confirmed, first[name]+1) {
				err = errors.Join(err, fmt.Errorf("the copy of %s had %d messages and has %d, and %d were confirmed", name, first[name], *q.Messages, confirmed))
			}
		}
		return err
	})
	if err == nil {
		p.tally(len(want), "copies that were seen to grow during a fault")
	}
	return err
}

// checkCopies lets the standby catch up. Its backup must then have exactly the existing queues, and all confirmed messages of the kept ones.
func (p *Pair) checkCopies(ctx context.Context) error {
	want, kept := map[string][]string{}, 0
	for _, q := range p.queues {
		if want[q.Name] = nil; q.Kept {
			want[q.Name] = q.Confirmed()
			kept++
		}
	}
	copies, since := p.site(Standby), time.Now().Add(pollPeriod) // the clusters' clocks can differ slightly
	err := p.requireStatus(ctx, history.Stuck, copies, func(s standby.Status) error {
		if s.RecoveryPoint == nil || !s.RecoveryPoint.After(since) || len(s.QueuesBehind) > 0 {
			return errors.New("the standby does not catch up")
		}
		return nil
	})
	if err != nil {
		return err
	}
	var contents promotion.Contents
	err = p.require(ctx, history.Stuck, func(node int) (err error) {
		contents, err = copies.Contents(ctx, node, "/", "")
		return err
	})
	if err != nil {
		return err
	}
	if err := compareCopies(contents, want); err != nil {
		p.Recorder.Record(history.Event{Type: history.CheckFailed, Name: string(history.WrongCopy), Detail: err.Error()})
		return fmt.Errorf("%w: %w", ErrViolated, err)
	}
	p.tally(kept, "copies that had all confirmed messages in order after a fault")
	return nil
}

// compareCopies returns nil if the standby has exactly the wanted queues, and each of them has the wanted messages once and in order.
func compareCopies(contents promotion.Contents, want map[string][]string) error {
	if got, names := slices.Sorted(maps.Keys(contents)), slices.Sorted(maps.Keys(want)); !slices.Equal(got, names) {
		return fmt.Errorf("the standby has the queues %v, and the primary has %v", got, names)
	}
	for name, missing := range want {
		seen := map[string]bool{}
		for _, m := range contents[name] {
			if seen[m.ID] {
				return fmt.Errorf("the copy of %s has the message %q twice", name, m.ID)
			}
			if seen[m.ID] = true; len(missing) > 0 && m.ID == missing[0] {
				missing = missing[1:]
			}
		}
		if len(missing) > 0 {
			return fmt.Errorf("the copy of %s lacks the message %q, or has it out of order", name, missing[0])
		}
	}
	return nil
}

func (p *Pair) readLayouts(ctx context.Context) error {
	return p.requireLayouts(ctx, history.Stuck, func(Side, layout) error { return nil })
}

// requireLayouts waits until both clusters have settled and pass a check.
func (p *Pair) requireLayouts(ctx context.Context, kind history.Kind, check func(Side, layout) error) error {
	return p.require(ctx, kind, func(int) (err error) {
		for _, side := range []Side{Primary, Standby} {
			if p.layouts[side], err = readLayout(ctx, p.Beds[side]); err == nil {
				err = check(side, p.layouts[side])
			}
			if err != nil {
				return fmt.Errorf("on the %s, %w", side, err)
			}
		}
		return nil
	})
}

// checkCounts requires that each queue has its count. A copy may have more replicas, because it cannot move to a smaller group.
func (p *Pair) checkCounts(ctx context.Context) error {
	err := p.requireLayouts(ctx, history.WrongReplicas, func(side Side, l layout) error {
		for _, q := range p.queues {
			got, want := len(l.replicas(q.Name)), min(q.replicas, l.nodes)
			if q != p.moving && (got < want || (side == Primary && got > want)) {
				return fmt.Errorf("%s has %d replicas, and its count is %d", q.Name, got, q.replicas)
			}
		}
		return nil
	})
	if err == nil {
		p.tally(len(p.queues), "replica counts checked on both clusters")
	}
	return err
}

// checkGroups requires that both clusters remove the groups that they no longer need, and the replicas of those groups.
func (p *Pair) checkGroups(ctx context.Context) error {
	err := p.requireLayouts(ctx, history.LeftoverGroup, func(side Side, l layout) error {
		return errors.Join(l.checkBound(), l.checkReplicas(ctx, p.Beds[side]))
	})
	if err != nil {
		return err
	}
	for side, l := range p.layouts {
		p.tally(1, "times the %s was within the bound, with %d groups for %d queues", Side(side), len(l.groups), len(l.queues))
	}
	return nil
}
