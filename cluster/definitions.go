package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// metadataTimeout is the time limit for background operations, which have no waiting client.
const metadataTimeout = 5 * time.Second

// DefinitionsConfig configures Definitions.
type DefinitionsConfig struct {
	Self    leader.EdgeID
	Meta    Meta
	Edge    *edge.Edge
	Engines *Engines
	// Change executes a command. The default is Meta.Apply, which commits every command.
	Change func(context.Context, topology.Command) (topology.Result, error)
	// GroupSize is the default number of replicas per group. EnsureGroup creates a group of the given size and makes this node the
	// preferred leader.
	GroupSize   int
	EnsureGroup func(ctx context.Context, size int) error
	Extra       *ExtraGroups // creates further groups of that size; may be nil
	// Rebalance asks every node to transfer the groups that it leads to their preferred leaders. It may be nil.
	Rebalance func(context.Context)
	// Alive reports whether this node considers another node alive.
	Alive func(serverID string) bool
	// Locator is the default queue leader locator. Queue arguments and policies override it. Empty means client-local.
	Locator string
	// QueuesPerGroup is the number of queues at which a group is full. If it is 0, new queues are spread instead of packed.
	QueuesPerGroup int
	// ReplicateTransient enables replication for queues that are neither durable nor exclusive.
	ReplicateTransient bool
	// Route routes a message replayed from an exchange's history (see history.go), and returns the target queues.
	Route  func(vhost, exchange string, m *queue.Message) []queue.ID
	Stats  *stats.Node // counts the queues created and deleted through this node; may be nil
	Logger *slog.Logger
}

// Definitions changes the cluster's definitions on behalf of clients. It picks a group for each new queue, and creates the queue there
// before the declaration returns.
type Definitions struct {
	cfg    DefinitionsConfig
	logger *slog.Logger
	unused *unused

	turns      [meta.MaxReplicas + 1]chan struct{} // by replica count; see placeInTurn
	waitFailed atomic.Pointer[time.Time]           // see awaitOwnGroup

	mu       sync.Mutex
	queues   map[uint64]int // number of replicated queues in each group, including the expected ones
	expected map[uint64]int // queues that are placed, but whose declaration has not returned
	groups   map[queue.ID]uint64
	here     map[queue.ID]struct{} // transient queues of this process
}

// NewDefinitions returns a Definitions. Run performs its background work.
func NewDefinitions(cfg DefinitionsConfig) *Definitions {
	d := &Definitions{
		cfg:      cfg,
		logger:   cmp.Or(cfg.Logger, slog.Default()),
		queues:   make(map[uint64]int),
		groups:   make(map[queue.ID]uint64),
		here:     make(map[queue.ID]struct{}),
		expected: make(map[uint64]int),
	}
	for i := range d.turns {
		d.turns[i] = make(chan struct{}, 1)
	}
	d.unused = newUnused(d.deleteUnused, d.logger)
	return d
}

// Changed updates the cached queue locations and counts after the definitions change. Changes must be passed in order.
func (d *Definitions) Changed(changes []topology.Change) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range changes {
		switch c.Kind {
		case topology.Reset:
			d.queues = maps.Clone(d.expected)
			clear(d.groups)
			clear(d.here)
			d.cfg.Edge.Reset(replicatedTargets(changes))
		case topology.QueueAdded:
			if c.Queue.Group != 0 {
				d.queues[c.Queue.Group]++
				d.groups[c.Queue.ID] = c.Queue.Group
			} else if here(c.Queue, d.cfg.Self) {
				d.here[c.Queue.ID] = struct{}{}
			}
		case topology.QueueMoved:
			if from := d.groups[c.Queue.ID]; from != c.Queue.Group {
				d.queues[from]--
				d.queues[c.Queue.Group]++
				d.groups[c.Queue.ID] = c.Queue.Group
				d.cfg.Edge.Relocated(c.Queue.ID, targetOf(c.Queue))
			}
		case topology.QueueRemoved:
			if group, ok := d.groups[c.Queue.ID]; ok {
				d.queues[group]--
				delete(d.groups, c.Queue.ID)
			}
			delete(d.here, c.Queue.ID)
			d.cfg.Edge.Forget(c.Queue.ID)
		}
	}
}

// replicatedTargets returns the targets of the replicated queues that a list of changes adds.
func replicatedTargets(changes []topology.Change) map[queue.ID]edge.Target {
	targets := make(map[queue.ID]edge.Target)
	for _, c := range changes {
		if c.Kind == topology.QueueAdded && c.Queue.Group != TransientGroup {
			targets[c.Queue.ID] = targetOf(c.Queue)
		}
	}
	return targets
}

// View calls f with this node's copy of the definitions.
func (d *Definitions) View(f func(*topology.Topology)) { d.cfg.Meta.View(f) }

// Current is a read barrier. If a change was visible on any node before the call, View reflects that change afterward.
func (d *Definitions) Current(ctx context.Context) error {
	if err := d.cfg.Meta.Current(ctx); err != nil {
		return fmt.Errorf("%w: %w", leader.ErrUnavailable, err)
	}
	return nil
}

// Apply changes the definitions. A new queue is ready in its group when Apply returns.
func (d *Definitions) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	switch c := c.(type) {
	case topology.DeclareQueue:
		return d.redeclareQueue(ctx, &c.Queue, func() (topology.Result, error) { return d.declareQueue(ctx, c) })
	case topology.ReviseQueue:
		return d.redeclareQueue(ctx, &c.Queue, func() (topology.Result, error) { return d.reviseQueue(ctx, c) })
	case topology.PauseQueue:
		return d.pauseQueue(ctx, c)
	case topology.PauseLink, topology.SetPausedParameter:
		return d.applyToLink(ctx, c)
	case topology.DeclareExchange:
		if err := d.AwaitExchangeCleanup(ctx, c.Exchange.VHost, c.Exchange.Name); err != nil {
			return topology.Result{}, err
		}
		return d.declareExchange(ctx, c)
	case topology.CreateSuperStream:
		return d.createSuperStream(ctx, c)
	case topology.BindPartitions:
		if err := d.AwaitExchangeCleanup(ctx, c.Declare.Exchange.VHost, c.Declare.Exchange.Name); err != nil {
			return topology.Result{}, err
		}
		return d.apply(ctx, c)
	case topology.Bind:
		return d.bind(ctx, c)
	default:
		r, err := d.apply(ctx, c)
		if err != nil && len(r.Changes) == 0 {
			return r, err
		}
		pushErr := d.pushSettings(ctx, d.affectedQueues(c, r.Changes))
		return r, cmp.Or(err, pushErr)
	}
}

func (d *Definitions) apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	change := d.cfg.Change
	if change == nil {
		change = d.cfg.Meta.Apply
	}
	r, err := change(ctx, c)
	if errors.Is(err, meta.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w: %w", leader.ErrUnavailable, err)
	}
	d.count(r.Changes)
	return r, err
}

// count updates the queue churn counters for changes made through this node.
func (d *Definitions) count(changes []topology.Change) {
	if d.cfg.Stats == nil {
		return
	}
	for _, c := range changes {
		switch {
		case c.Kind != topology.QueueAdded && c.Kind != topology.QueueRemoved, c.Queue.Hidden(), topology.IsReplyQueue(c.Queue.Name):
		case c.Kind == topology.QueueAdded:
			d.cfg.Stats.AddChurn(stats.QueueCreated, 1)
		default:
			d.cfg.Stats.AddChurn(stats.QueueDeleted, 1)
		}
	}
}

func (d *Definitions) declareQueue(ctx context.Context, c topology.DeclareQueue) (topology.Result, error) {
	if err := d.placeInTurn(ctx, &c.Queue); err != nil {
		return topology.Result{}, err
	}
	r, err := d.apply(ctx, c)
	if d.expect(c.Queue.Group, -1); err != nil || !r.Created {
		return r, err
	}
	// Send the settings to the queue's group, which creates the queue there. A publish would also create the queue, but without settings.
	// If sending fails, the reconciler configures the queue later.
	if err := d.configure(ctx, r.Queue); err != nil {
		return r, fmt.Errorf("queue %q was declared but is not ready yet: %w", r.Queue.Name, err)
	}
	return r, nil
}

// reviseQueue changes a queue's arguments and waits for the change to take effect.
func (d *Definitions) reviseQueue(ctx context.Context, c topology.ReviseQueue) (topology.Result, error) {
	r, err := d.apply(ctx, c)
	if err != nil || r.Changes == nil {
		return r, err
	}
	if err := d.reconfigure(ctx, r.Queue); err != nil {
		return r, fmt.Errorf("the arguments of queue %q were changed but have not taken effect yet: %w", r.Queue.Name, err)
	}
	return r, nil
}

// reconfigure sends the settings of a changed queue to its group.
func (d *Definitions) reconfigure(ctx context.Context, q *topology.Queue) error {
	for q != nil {
		if err := d.configure(ctx, q); err != nil {
			return err
		}
		sent := q
		d.View(func(t *topology.Topology) { q = t.QueueByID(sent.ID) })
		if q == sent { // the settings just sent are still current, so there is nothing to resend
			break
		}
	}
	return nil
}

// declareExchange declares an exchange. For a delayed-message or recent-history exchange, it also picks a group for the exchange's hidden
// queue.
func (d *Definitions) declareExchange(ctx context.Context, c topology.DeclareExchange) (topology.Result, error) {
	if !c.Exchange.KeepsMessages() {
		return d.apply(ctx, c)
	}
	var err error
	if c.Group, err = d.placeReplicated(ctx, "", d.cfg.GroupSize, nil); err != nil {
		return topology.Result{}, err
	}
	r, err := d.apply(ctx, c)
	if err != nil || !r.Created {
		return r, err
	}
	var hidden *topology.Queue
	d.View(func(t *topology.Topology) { hidden = t.QueueByID(r.Exchange.DelayQueue | r.Exchange.HistoryQueue) }) // only one ID is nonzero
	if hidden == nil {
		return r, nil // already deleted
	}
	if err := d.configure(ctx, hidden); err != nil {
		return r, fmt.Errorf("exchange %q was declared but its message storage is not ready yet: %w", r.Exchange.Name, err)
	}
	return r, nil
}

// placeInTurn places the queues of one replica count one at a time, and counts each until the caller undoes that with expect. Otherwise
// concurrent declarations, as in an import, would all choose the same group.
func (d *Definitions) placeInTurn(ctx context.Context, q *topology.Queue) (err error) {
	if d.replicates(q) {
		_, size, _ := d.placementOptions(q)
		if !wait.Send(ctx, d.turns[size], struct{}{}) {
			return fmt.Errorf("no queue group is ready: %w", leader.ErrUnavailable)
		}
		defer func() { <-d.turns[size] }()
	}
	if err = d.place(ctx, q); err == nil {
		d.expect(q.Group, 1)
	}
	return err
}

func (d *Definitions) expect(group uint64, queues int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if group != TransientGroup {
		d.queues[group] += queues
		if d.expected[group] += queues; d.expected[group] == 0 {
			delete(d.expected, group)
		}
	}
}

func (d *Definitions) replicates(q *topology.Queue) bool {
	return !q.Exclusive && (q.Durable || d.cfg.ReplicateTransient)
}

// place chooses the group or node that hosts a new queue. A durable queue goes to a replicated group, by default one that this node
// leads. Other queues stay in this node's memory, unless ReplicateTransient applies.
func (d *Definitions) place(ctx context.Context, q *topology.Queue) error {
	defer func() { q.Replicas = 0 }() // the group has the count now, and older nodes cannot decode the field
	if !d.replicates(q) {
		q.Home, q.HomeEpoch = d.cfg.Self.Node, d.cfg.Self.Epoch
		return nil
	}
	var err error
	locator, size, partitions := d.placementOptions(q)
	if d.packs(q) {
		q.Group, err = d.placeBy(ctx, locator, size, d.packed)
	} else {
		q.Group, err = d.placeReplicated(ctx, locator, size, partitions)
	}
	return err
}

// placementOptions returns the leader locator and replica count requested by a queue's arguments and policies. It does not validate them,
// because a declaration with invalid values is rejected after placement. A partition of a super stream ignores the node's default locator,
// because one node would otherwise lead all partitions.
func (d *Definitions) placementOptions(q *topology.Queue) (locator string, size int, partitions partitionCounts) {
	d.View(func(t *topology.Topology) {
		user, operator := firstPolicy(t, q, false), firstPolicy(t, q, true)
		locator, size = policy.Locator(q.Arguments, user, nil), d.replicaCount(q, user, operator)
		partitions = countPartitions(t, q)
	})
	if partitions != nil {
		locator = cmp.Or(locator, "balanced")
	}
	return cmp.Or(locator, d.cfg.Locator), size, partitions
}

// replicaCount returns the size of the group for a new queue with the given policies.
func (d *Definitions) replicaCount(q *topology.Queue, user, operator *policy.Policy) int {
	count := cmp.Or(q.Replicas, policy.InitialSize(q.Arguments, user, operator), d.cfg.GroupSize)
	return min(max(count, policy.TargetSize(user, operator)), meta.MaxReplicas)
}

// firstPolicy returns the policy or operator policy that a queue will have once it is declared, or nil.
func firstPolicy(t *topology.Topology, q *topology.Queue, operator bool) *policy.Policy {
	if matching := t.MatchingPolicies(q.VHost, operator, policy.KindOf(q.Arguments), q.Name); len(matching) > 0 {
		return matching[0]
	}
	return nil
}

// placeReplicated spreads new queues over the groups.
func (d *Definitions) placeReplicated(ctx context.Context, locator string, size int, partitions partitionCounts) (uint64, error) {
	return d.placeBy(ctx, locator, size, func(candidates, ledHere []uint64, groups []meta.GroupInfo) uint64 {
		return d.emptiest(partitions.leastUsed(candidates, groups), ledHere)
	})
}

// groupChoice returns one of the candidates, or 0 if there is none.
type groupChoice func(candidates, ledHere []uint64, groups []meta.GroupInfo) uint64

// placeBy picks a group of the given size for a new queue. The locator decides whether the group's leader should be this node or
// any node. Default-size groups are created when nodes join. Groups of other sizes are created on demand: the first one here,
// and further ones by ExtraGroups.
// Leaderless groups are skipped, because they may have permanently lost their majority.
func (d *Definitions) placeBy(ctx context.Context, locator string, size int, choose groupChoice) (group uint64, err error) {
	anywhere := locator != "" && locator != "client-local"
	first, waited := d.isFirstQueue(size), false
	retry := backoff.Exponential{First: 10 * time.Millisecond, Limit: 100 * time.Millisecond}
	for tries := 0; ; tries++ {
		var served, led []uint64
		own, ownIsNew, electing := false, false, false // a new group was created on demand, and has not reported a leader yet
		groups, here := d.cfg.Meta.Groups(), d.lastingLeadership(size)
		for _, g := range groups {
			if g.Size != size || (size != d.cfg.GroupSize && len(g.Target) > size) { // a grown group would change the requested count
				continue
			}
			down := d.lacksMajority(g) // such a group must not prevent the creation of another
			electing = electing || (g.Term == 0 && !down)
			if d.hasLeader(g) {
				served = append(served, g.ID)
			}
			if slices.Contains(here, g.ID) {
				led = append(led, g.ID)
			}
			if g.Preferred == d.cfg.Self.Node && !down {
				own, ownIsNew = true, ownIsNew || (size != d.cfg.GroupSize && g.Term == 0)
			}
		}
		if size != d.cfg.GroupSize && len(led) == 0 && !own && (!anywhere || (len(served) == 0 && !electing)) {
			if err := d.cfg.EnsureGroup(ctx, size); err != nil {
				return 0, fmt.Errorf("cannot create a queue group with %d replicas: %w: %w", size, leader.ErrUnavailable, err)
			}
			if tries == 0 || wait.Sleep(ctx, retry.Delay(tries)) {
				continue
			}
		}
		if anywhere || len(led) == 0 {
			led = served
		}
		if group = choose(d.unreserved(led, groups), here, groups); group != 0 {
			if anywhere || waited || !(first || ownIsNew) {
				if size != d.cfg.GroupSize && d.cfg.Extra != nil {
					group = d.orExtraGroup(ctx, group, size, anywhere, led, choose)
				}
				return group, nil
			}
			d.awaitOwnGroup(ctx, size) // only now, because a new cluster may have had no groups or leaders at first
			waited = true
			continue
		}
		// Retry, because a new cluster has no groups yet and elections take time.
		if !wait.Sleep(ctx, retry.Delay(tries)) {
			return 0, fmt.Errorf("no queue group has a leader: %w", leader.ErrUnavailable)
		}
	}
}

// hasLeader reports whether a group has a leader or can elect one, as far as this node knows.
func (d *Definitions) hasLeader(g meta.GroupInfo) bool {
	if leader, hosted := d.cfg.Engines.Leader(g.ID); hosted {
		return leader != ""
	}
	return len(g.Replicas) > 0 && !d.lacksMajority(g)
}

// lacksMajority reports whether at least half of a group's replicas are on nodes that are down.
func (d *Definitions) lacksMajority(g meta.GroupInfo) bool {
	down := xslices.Count(g.Replicas, func(id string) bool { return !d.cfg.Alive(id) })
	return down > 0 && 2*down >= len(g.Replicas)
}

// emptiest returns the group with the fewest queues, or 0 if the list is empty. Ties go to a group that this node leads, which
// saves the declaring client a hop or a second connection, and then to the lowest ID.
func (d *Definitions) emptiest(groups, ledHere []uint64) uint64 {
	if len(groups) == 0 {
		return 0
	}
	hops := func(g uint64) int {
		if slices.Contains(ledHere, g) {
			return 0
		}
		return 1
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.MinFunc(groups, func(a, b uint64) int {
		return cmp.Or(cmp.Compare(d.queues[a], d.queues[b]), cmp.Compare(hops(a), hops(b)), cmp.Compare(a, b))
	})
}

// sealTimeout is the time limit for sealing a queue. It leaves part of a delete request's 5 s timeout for removing the definition.
const sealTimeout = 3 * time.Second

// Delete deletes a queue and its definition. The leader first checks if-unused and if-empty, and seals the queue so that these conditions
// hold until the definition is gone. As in RabbitMQ, an unconditional delete succeeds even if the queue has no leader.
func (d *Definitions) Delete(ctx context.Context, q topology.Queue, ifUnused, ifEmpty bool, connection string) (uint64, error) {
	if err := d.checkOpen(&q); err != nil {
		return 0, err
	}
	sealing, cancel := context.WithTimeout(ctx, sealTimeout)
	defer cancel()
	ready, err := d.cfg.Edge.Seal(sealing, q.ID, ifUnused, ifEmpty)
	switch {
	case errors.Is(err, leader.ErrUnavailable) && !ifUnused && !ifEmpty && ctx.Err() == nil: // delete the definition anyway; the group drops the queue once it has a leader
	case errors.Is(err, leader.ErrNoQueue): // nothing to seal: the group has not created the queue yet, or the queue's node is gone
	case errors.Is(err, leader.ErrInUse):
		return 0, topology.QueueInUse(&q)
	case errors.Is(err, leader.ErrNotEmpty):
		return 0, topology.QueueNotEmpty(&q)
	case err != nil:
		return 0, err
	}
	_, err = d.apply(ctx, topology.DeleteQueue{VHost: q.VHost, Name: q.Name, ID: q.ID, Connection: connection})
	if err == nil && !ifUnused && q.Temporary() && here(&q, d.cfg.Self) {
		// Cancel the consumers at once. The reconciler would do so only after the commit, which may still be pending.
		if err := d.cfg.Edge.ForgetQueue(ctx, q.ID, targetOf(&q)); err != nil {
			d.logger.Debug("deleted queue not dropped yet; the reconciler will drop it", "queue", q.ID, "error", err)
		}
	}
	return ready, err
}

// Counts returns a queue's message and consumer counts. If a defined queue is missing from its group, Counts creates the queue.
func (d *Definitions) Counts(ctx context.Context, id queue.ID) (leader.Counts, error) {
	c, err := d.cfg.Edge.Counts(ctx, id)
	if !errors.Is(err, leader.ErrNoQueue) {
		return c, err
	}
	// The queue is missing from its group, perhaps because it was just deleted. Refresh the definitions to avoid re-creating it.
	if err := d.Current(ctx); err != nil {
		return c, err
	}
	var q *topology.Queue
	d.View(func(t *topology.Topology) { q = t.QueueByID(id) })
	if q == nil {
		return c, err
	}
	if err := d.configure(ctx, q); err != nil {
		return c, err
	}
	return d.cfg.Edge.Counts(ctx, id)
}

// Unused is called when a queue loses its last consumer. It schedules any auto-deletion and never blocks.
func (d *Definitions) Unused(id queue.ID) { d.unused.add(id, false) }

// Expired schedules the deletion of a queue whose TTL (x-expires) has run out. It never blocks.
func (d *Definitions) Expired(id queue.ID) { d.unused.add(id, true) }

// deleteUnused deletes an expired queue, or an auto-delete queue that has lost its last consumer. It does nothing if the queue is in use
// again.
func (d *Definitions) deleteUnused(ctx context.Context, id queue.ID, expired bool) error {
	var q *topology.Queue
	d.View(func(t *topology.Topology) { q = t.QueueByID(id) })
	switch {
	case q == nil:
	case expired:
		if err := d.deleteExpired(ctx, q); err != nil {
			d.logger.Debug("expired queue not deleted; its leader will report it again", "queue", id, "error", err)
		}
	case d.checkOpen(q) != nil:
		// A switchover closes all consumers, which must not delete their queues. The queue gets a new engine before the cluster opens
		// again, and that engine knows of no consumer.
	case q.AutoDelete:
		if _, err := d.Delete(ctx, *q, true, false, q.Owner); !errors.Is(err, topology.ErrPreconditionFailed) {
			return err
		}
	}
	return nil
}

// deleteExpired deletes q if the leader confirms that q is still expired.
func (d *Definitions) deleteExpired(ctx context.Context, q *topology.Queue) error {
	if d.checkOpen(q) != nil || !settingsOf(d.cfg.Meta, q).Expires.Set {
		return nil
	}
	switch err := d.cfg.Edge.SealExpired(ctx, q.ID); {
	case errors.Is(err, leader.ErrInUse):
		return nil
	case err != nil && !errors.Is(err, leader.ErrNoQueue):
		return err
	}
	_, err := d.apply(ctx, topology.DeleteQueue{VHost: q.VHost, Name: q.Name, ID: q.ID, Connection: q.Owner})
	return err
}

// Led reports whether this process believes that it leads the queue. Led never changes the definitions.
func (d *Definitions) Led(id queue.ID) bool {
	d.mu.Lock()
	group, replicated := d.groups[id]
	_, transient := d.here[id]
	d.mu.Unlock()
	if !replicated {
		return transient
	}
	_, _, led := d.cfg.Engines.Engine(group)
	return led
}

// Run deletes unused queues until ctx ends.
func (d *Definitions) Run(ctx context.Context) error { return d.unused.run(ctx) }
