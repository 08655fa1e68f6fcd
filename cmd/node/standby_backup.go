package node

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/standby/failback"
	"github.com/warrenmq/warren/cmd/node/internal/standby/follower"
	"github.com/warrenmq/warren/cmd/node/internal/standby/roles"
	"github.com/warrenmq/warren/cmd/node/internal/standby/unreplicated"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby"
)

// originCapture is a capture of unreplicated messages.
type originCapture struct {
	management.Capture
	origin      standby.Origin
	copied      *unreplicated.Copied
	overlapping []string
}

var _ standby.OriginCapture = originCapture{}

func (c originCapture) Origin() standby.Origin { return c.origin }

func (c originCapture) Overlap(id uint64) standby.Overlap { return c.copied.Overlap(queue.ID(id)) }

func (c originCapture) Overlapping() []string { return c.overlapping }

func (c originCapture) Retained() (uint64, time.Time) { return c.copied.Retained() }

// unreplicatedCapture returns the function with which a fenced cluster captures the messages that its standby lacked.
func (b *builder) unreplicatedCapture(caller standby.Caller, leaders round.Groups) management.UnreplicatedFunc {
	return func(ctx context.Context, queues []*topology.Queue) (management.Capture, time.Time, error) {
		ids, groups := make([]queue.ID, len(queues)), make([]uint64, len(queues))
		for i, q := range queues {
			ids[i], groups[i] = q.ID, q.Group
		}
		store := b.cluster.Meta.Pair()
		copied, err := unreplicated.Ask(ctx, store, caller, ids)
		if err == nil {
			err = copied.CheckOnlyCopies(ctx, leaders.Status, groupUses{b.cluster.Meta}.used())
		}
		if err != nil {
			return nil, time.Time{}, err
		}
		if copied.NothingToSave {
			queues, groups = nil, nil
		}
		groups = slices.Compact(slices.Sorted(slices.Values(groups)))
		if err := copied.AwaitFrozen(ctx, leaders.Status, groups); err != nil {
			return nil, time.Time{}, err
		}
		epochs := b.recoveryEpochs()
		c, err := b.captures.Capture(ctx, queues) // first, because a queue that a frozen group serves can no longer move
		if err != nil {
			return nil, time.Time{}, err
		}
		copied.ExcuseEmptyGroups(b.cluster.Meta.Mirror(), groupUses{b.cluster.Meta}.empty)
		if err := copied.LimitIfDiverged(ctx, leaders, groups, b.queueGroupIDs(), b.anyMoved(ids)); err != nil {
			c.Close()
			return nil, time.Time{}, err
		}
		origin := copied.Origin(epochs)
		s, err := store.Current(ctx)
		if err == nil && (!s.SameFencing(&copied.Fenced) || origin != copied.Origin(b.recoveryEpochs())) {
			err = standby.Conflict("this cluster has changed while the backup began; check standby_status, and try again")
		}
		if err != nil {
			c.Close()
			return nil, time.Time{}, err
		}
		positions, overlapping := make(map[queue.ID]queue.Position, len(queues)), []string{}
		for _, q := range queues { // a zero position selects all messages, but no state that an append refuses
			if positions[q.ID] = copied.Positions[q.ID]; copied.MayRepeat(q.ID) {
				overlapping = append(overlapping, standby.QueueKey(q.VHost, cmp.Or(q.Delays, q.Keeps, q.Name), q.Hidden()))
			}
		}
		c.SkipCopied(positions)
		return originCapture{c, origin, &copied, overlapping}, copied.RecoveryPoint, nil
	}
}

// anyMoved reports whether a move of any of the queues has ever begun.
func (b *builder) anyMoved(ids []queue.ID) (yes bool) {
	b.cluster.Meta.View(func(t *topology.Topology) {
		yes = slices.ContainsFunc(ids, func(id queue.ID) bool { q := t.QueueByID(id); return q != nil && q.Move().Number > 0 })
	})
	return yes
}

// positionsHandler returns the handler of standby.CallPositions.
func (b *builder) positionsHandler(groups round.Groups) func(context.Context, io.Reader, standby.Response) error {
	m := b.cluster.Meta
	return unreplicated.Server{
		Store: m.Pair(), Groups: groups, Meta: m.Mirror(), RecoveryEpochs: b.recoveryEpochs, Moves: b.endedMoves, Defined: b.isDefined,
		Empty: groupUses{m}.empty, Unlisted: groupUses{m}.unlisted, Feeders: groupUses{m}.feedersOfLosses, LostRetained: groupUses{m}.lostRetained(groups),
	}.Serve
}

// lostRetained returns the function for follower.Config.LostRetained and unreplicated.Server.LostRetained.
func (u groupUses) lostRetained(groups round.Groups) func(context.Context, lineage.Point) (lineage.Point, bool, error) {
	return func(ctx context.Context, entry lineage.Point) (last lineage.Point, lost bool, err error) {
		var id uint64
		if u.m.MQTT().Read(func(s *mqttstate.State) { id = s.RetainedGroup() }); id == 0 {
			return last, entry != last, nil
		}
		status, cut, err := unreplicated.Inspect(ctx, groups, id, entry)
		for _, g := range u.m.Groups() {
			lost = lost || (g.ID == id && g.Life > 0)
		}
		return cut.Last, lost || cut.OtherHistory || status.LostRetained > 0, err
	}
}

// feedersOfLosses implements unreplicated.Server.Feeders. A queue that a forced recovery has re-created has no position at all.
func (u groupUses) feedersOfLosses(positions []round.QueuePosition) map[queue.ID]bool {
	lost, groups := make(map[queue.ID]bool), u.m.Groups()
	u.m.View(func(t *topology.Topology) {
		for _, g := range groups {
			for _, q := range t.QueuesIn(g.ID) {
				lost[q.ID] = g.Life > 0
			}
		}
		for _, p := range positions {
			lost[p.Queue] = false
		}
		for _, p := range positions { // a moving queue is listed twice, and the lower position counts
			lost[p.Queue] = lost[p.Queue] || p.Next == 0
		}
		if maps.DeleteFunc(lost, func(_ queue.ID, has bool) bool { return !has }); len(lost) > 0 {
			follower.AddFeeders(t, lost)
		}
	})
	return lost
}

// endedMoves returns the number of ended moves of each queue that has any, after a read barrier.
func (b *builder) endedMoves(ctx context.Context) (map[queue.ID]uint64, error) {
	if err := b.cluster.Meta.Current(ctx); err != nil {
		return nil, err
	}
	ended, groups := make(map[queue.ID]uint64), b.queueGroupIDs()
	b.cluster.Meta.View(func(t *topology.Topology) {
		for _, group := range groups {
			for _, q := range t.QueuesIn(group) {
				m := q.Move()
				if m.Active {
					m.Number--
				}
				if m.Number > 0 {
					ended[q.ID] = m.Number
				}
			}
		}
	})
	return ended, nil
}

// failbackHandler returns the handler of standby.CallFailback.
func (b *builder) failbackHandler() roles.Handler {
	return failback.Server{
		Store: b.cluster.Meta.Pair(), API: http.HandlerFunc(b.serveAsOperator),
		Problems: func(ctx context.Context) []health.Problem { return b.management.Assess(ctx).Problems },
		Exists: func(vhost, name string) (exists bool) {
			b.cluster.Meta.View(func(t *topology.Topology) {
				exists = t.VHost(vhost) != nil && (name == "" || t.Queue(vhost, name) != nil)
			})
			return exists
		},
		Retained: func(ctx context.Context, vhost, topic string) (*mqttstate.Retained, error) {
			for m, err := range mqttstate.AllRetained(ctx, b.retained, vhost, topic, b.clock.Now) {
				if errors.Is(err, mqttstate.ErrNoVHost) {
					break
				}
				return m, err
			}
			return nil, nil
		},
	}.Serve
}

// standbyOperator implements standby.Operator.
type standbyOperator struct {
	*roles.Roles
	*failback.Command
}

// newStandbyOperator needs b.roles.
func (b *builder) newStandbyOperator(caller failback.Caller, cluster pairedCluster) standbyOperator {
	return standbyOperator{b.roles, &failback.Command{
		Store: b.cluster.Meta.Pair(), Roles: b.roles, Caller: caller, API: http.HandlerFunc(b.serveAsOperator), Logger: b.cfg.Logger,
		Memory:     b.memory.Budget,
		NonDurable: func(ctx context.Context) uint64 { return cluster.nonDurable(ctx).Messages },
	}}
}

// serveAsOperator reads b.management late, because the HTTP API is assembled after the standby.
func (b *builder) serveAsOperator(w http.ResponseWriter, r *http.Request) {
	b.management.Operator().ServeHTTP(w, r)
}
