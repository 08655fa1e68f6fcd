package balancing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/moveplan"
)

// twoNodes is a cluster whose queues all start in group 1.
type twoNodes struct {
	Meta
	*Spreader
	t       *testing.T
	defs    *topology.Topology
	groups  []meta.GroupInfo
	started []queue.ID
	onStart func(id queue.ID, to uint64) error
}

func (c *twoNodes) View(f func(*topology.Topology)) { f(c.defs) }
func (c *twoNodes) Groups() []meta.GroupInfo        { return slices.Clone(c.groups) }
func (c *twoNodes) Nodes() []meta.Node {
	return []meta.Node{{ID: "a", Name: "a"}, {ID: "b", Name: "b"}}
}

func (c *twoNodes) must(command topology.Command) {
	if _, err := c.defs.Apply(command); err != nil {
		c.t.Fatal(err)
	}
}

func (c *twoNodes) end(id queue.ID, group uint64) {
	c.must(topology.EndMove{ID: id, Number: c.defs.QueueByID(id).Move().Number, Group: group})
}

func withTwoNodes(t *testing.T, queues int, f func(*testing.T, *twoNodes, moveplan.Spread)) {
	synctest.Test(t, func(t *testing.T) {
		c, both := &twoNodes{t: t, defs: topology.New()}, []string{"a", "b"}
		c.defs.SetLevel(level.Seventh)
		c.must(topology.DeclareVHost{VHost: topology.VHost{Name: "/"}})
		for i := range queues {
			c.must(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprint("q", i), Durable: true, Group: 1}})
		}
		for i, node := range both {
			c.groups = append(c.groups, meta.GroupInfo{ID: uint64(i + 1), Preferred: node, Size: 2, Replicas: both, Target: both})
		}
		c.Spreader = NewSpreader(Config{
			Meta: c, Fit: func(string) bool { return true }, Logger: slog.New(slog.DiscardHandler),
			Sizes: func(context.Context, []queue.ID) map[queue.ID]uint64 { return nil },
			Start: func(_ context.Context, id queue.ID, to uint64, reason string, _ bool) error {
				c.started = append(c.started, id)
				c.must(topology.BeginMove{ID: id, From: c.defs.QueueByID(id).Group, To: to, Reason: reason})
				return c.onStart(id, to)
			},
		})
		all := func(_, _, _ string) bool { return true }
		f(t, c, moveplan.Spread{Selects: all, Tried: map[uint64]bool{}, Deadline: time.Now().Add(spreadFor)})
	})
}

func TestAnotherQueueReplacesOneThatCannotMove(t *testing.T) {
	for refusals, want := range map[int]int{1: 2, 4: 0} {
		withTwoNodes(t, 4, func(t *testing.T, c *twoNodes, r moveplan.Spread) {
			c.onStart = func(id queue.ID, to uint64) error {
				if slices.Index(c.started, id) < refusals {
					c.end(id, 1)
					return errors.New("no disk space")
				}
				c.end(id, to)
				return nil
			}
			shares, err := c.SpreadQueues(t.Context(), r)
			if len(shares) != 1 || shares[0].Moved != want || shares[0].Left != 2-want || (err == nil) != (want > 0) {
				t.Errorf("%d refusals: the shares are %+v, error %v", refusals, shares, err)
			}
		})
	}
}

func TestTheBackgroundRebalanceRestartsNoCanceledMoveAndEnds(t *testing.T) {
	withTwoNodes(t, 10, func(t *testing.T, c *twoNodes, r moveplan.Spread) {
		c.onStart = func(queue.ID, uint64) error { return nil } // no move ever ends
		if _, err := c.SpreadQueues(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		canceled := c.started[0]
		c.end(canceled, 1)
		if err := c.finish(t.Context(), r); !errors.Is(err, context.DeadlineExceeded) || slices.Contains(c.started[1:], canceled) {
			t.Errorf("the started moves are %v, error %v", c.started, err)
		}
	})
}

func TestATransferOfLeadershipEndsTheBackgroundRebalance(t *testing.T) {
	withTwoNodes(t, 4, func(t *testing.T, c *twoNodes, r moveplan.Spread) {
		c.groups = append(c.groups, c.groups[0])
		c.groups[2].ID = 3
		c.onStart = func(id queue.ID, to uint64) error {
			c.groups[0].Preferred, c.groups[0].Chosen = "b", true
			c.end(id, to)
			return nil
		}
		if err := c.finish(t.Context(), r); err != nil || len(c.started) != 2 {
			t.Errorf("the started moves are %v, error %v", c.started, err)
		}
	})
}

// A client repeats its request until the rebalance is complete, and each request is a new one.
func TestNoLaterRequestRestartsACanceledMove(t *testing.T) {
	for _, pack := range []bool{false, true} {
		withTwoNodes(t, 4, func(t *testing.T, c *twoNodes, r moveplan.Spread) {
			request := func() error {
				r.Tried, r.Deadline = map[uint64]bool{}, time.Now().Add(spreadFor)
				_, err := c.SpreadQueues(t.Context(), r)
				return err
			}
			if pack {
				c.groups[1].Preferred, c.QueuesPerGroup = "a", 10
				for i := range 3 {
					c.must(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprint("other", i), Durable: true, Group: 2}})
				}
				c.Loads = func(context.Context) map[uint64]Load { return map[uint64]Load{1: {}, 2: {}} }
				request = func() error {
					targets, err := Packer{c.Config}.PlanPacking(t.Context(), func(*topology.Queue) bool { return true })
					return errors.Join(err, Packer{c.Config}.Pack(t.Context(), targets, time.Now().Add(spreadFor)))
				}
			}
			c.onStart = func(queue.ID, uint64) error { return nil } // no move ever ends
			err := errors.Join(request(), request())
			q := c.defs.QueueByID(c.started[0])
			c.must(topology.EndMove{ID: q.ID, Number: q.Move().Number, Group: q.Group, Failure: moveplan.CanceledByOperator})
			if err = errors.Join(err, request()); err != nil || slices.Contains(c.started[1:], q.ID) {
				t.Errorf("pack %t: the started moves are %v, error %v", pack, c.started, err)
			}
		})
	}
}

func TestAMoveThatIsCanceledAfterThePlanIsNotStarted(t *testing.T) {
	withTwoNodes(t, 1, func(t *testing.T, c *twoNodes, r moveplan.Spread) {
		id := c.defs.Queue("/", "q0").ID
		c.onStart = func(queue.ID, uint64) error { return nil }
		c.must(topology.BeginMove{ID: id, From: 1, To: 2})
		c.must(topology.EndMove{ID: id, Number: 1, Group: 1, Failure: moveplan.CanceledByOperator})
		if err := (Packer{c.Config}).Pack(t.Context(), map[queue.ID]uint64{id: 2}, r.Deadline); err == nil || len(c.started) > 0 {
			t.Errorf("the started moves are %v, error %v", c.started, err)
		}
	})
}
