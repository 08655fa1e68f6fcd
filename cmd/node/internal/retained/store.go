// Package retained keeps the cluster's retained MQTT messages in a queue group. Below cluster level 4, it leaves them in the
// meta group.
//
// One group stores all of them, so the cluster-wide limits are exact and a wildcard search needs only one leader. Every
// node sends its reads and changes to that leader.
//
// Some changes are still decided in the meta group: the move of the existing messages, wills, and the deletion of a virtual
// host. The meta group keeps each of them as a numbered mqttstate.Forward until the queue group has committed it. The leader
// applies the waiting forwards before it serves a request, and the group skips a number that it has already applied. A
// forward therefore takes effect once and before all later requests, whichever node fails.
//
// The leader checks each update's session generation against its copy of the meta group's state.
//
// # Locks
//
// The server's turn is taken before meta's state lock, a queue group's state lock, or group.Group.proposing.
package retained

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// requestTimeout is how long a request waits for the group's leader.
	requestTimeout = 30 * time.Second
	// A node has at most maxReads reads in flight, and one more for a large page. This bounds the memory
	// that the leader needs for the node's reads.
	maxReads = 8
)

// Config holds a Store's dependencies. All are required.
type Config struct {
	Self       mqttstate.Process
	Meta       *meta.Meta
	Edge       *edge.Edge
	Engines    edge.Local
	Replica    func(id uint64) (*group.Group, bool)
	Memory     *budget.Budget
	Now        func() time.Time
	ClockReady <-chan struct{} // closed once Now returns the cluster's time
	Logger     *slog.Logger
}

// Store implements mqttstate.Store and mqttstate.RetainedReader. It handles Retain and RestoreRetained itself, and passes
// all other commands to the meta group. The order of commands is kept only within each of these two classes.
type Store struct {
	*meta.MQTTStore
	cfg        Config
	transport  edge.Retained
	server     *server
	sender     *sender
	upkeep     *upkeep
	reads      chan struct{} // holds a value for each read in flight
	largeReads chan struct{}
	emptyCheck emptyCheck
}

var _ mqttstate.RetainedReader = (*Store)(nil)

// New returns a Store, and registers its service for other nodes. Changes wait until Run is called.
func New(cfg Config, peers grpc.ServiceRegistrar) *Store {
	s := &Store{MQTTStore: cfg.Meta.MQTT(), cfg: cfg, reads: make(chan struct{}, maxReads), largeReads: make(chan struct{}, 1)}
	s.server, s.sender, s.upkeep = newServer(cfg), newSender(s), &upkeep{store: s}
	s.transport = edge.Retained{Edge: cfg.Edge, Timeout: requestTimeout, Serve: s.server.serve}
	s.transport.Register(peers)
	return s
}

// Run sends changes and does the periodic work until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	var running sync.WaitGroup
	running.Go(func() { s.sender.run(ctx) })
	s.upkeep.run(ctx)
	running.Wait()
	replica, _ := s.cfg.Replica(s.group())
	s.emptyCheck.atStop.Store(replica)
	return nil
}

// MetaStore returns the meta group's store. With it, test/sim stores retained messages as an earlier release does.
func (s *Store) MetaStore() mqttstate.Store { return s.MQTTStore }

// Submit implements mqttstate.Store.
func (s *Store) Submit(c mqttstate.Command, done func(mqttstate.Result, error)) {
	u, ok := updateOf(c, time.Time{})
	if !ok {
		s.MQTTStore.Submit(c, done)
		return
	}
	r := request{command: c, topic: u.message.Topic, bytes: requestOverhead + u.message.Size(), done: done}
	err := mqttstate.ValidateRetained(c)
	if err == nil {
		err = s.sender.enqueue(r)
	}
	if err != nil {
		r.finish(mqttstate.Outcome{Err: err})
	}
}

// Apply implements mqttstate.Store.
func (s *Store) Apply(ctx context.Context, c mqttstate.Command) (mqttstate.Result, error) {
	if _, ok := updateOf(c, time.Time{}); !ok {
		return s.MQTTStore.Apply(ctx, c)
	}
	done := make(chan mqttstate.Outcome, 1)
	s.Submit(c, func(r mqttstate.Result, err error) { done <- mqttstate.Outcome{Result: r, Err: err} })
	select {
	case o := <-done:
		return o.Result, o.Err
	case <-ctx.Done():
		return mqttstate.Result{}, unavailable(ctx.Err())
	}
}

// ReadRetained implements mqttstate.RetainedReader.
func (s *Store) ReadRetained(ctx context.Context, q mqttstate.RetainedQuery) (mqttstate.RetainedPage, error) {
	// Read from the meta group first, and then check whether the messages have moved to a queue group. In the opposite order, a move
	// between the two steps would produce an empty page.
	page, err := mqttstate.StateReader{Store: s.MQTTStore, Now: s.cfg.Now}.ReadRetained(ctx, q)
	if err != nil || s.group() == 0 {
		return page, err
	}
	slots := s.reads
	if q.MaxBytes > edge.LargeRetainedPage {
		slots = s.largeReads
	}
	if !wait.Send(ctx, slots, struct{}{}) {
		return mqttstate.RetainedPage{}, unavailable(ctx.Err())
	}
	defer func() { <-slots }()
	reply, err := s.call(ctx, &mqttstate.RetainedRequest{Query: &q})
	if err != nil {
		return mqttstate.RetainedPage{}, err
	}
	return reply.Page, nil
}

// Flush returns when the queue group has applied all forwards that this node knows of.
func (s *Store) Flush(ctx context.Context) error {
	if !s.hasForwards() {
		return nil
	}
	_, err := s.call(ctx, new(mqttstate.RetainedRequest))
	return err
}

func (s *Store) hasForwards() (waiting bool) {
	s.Read(func(state *mqttstate.State) { waiting = len(state.ForwardsAfter(0)) > 0 })
	return waiting
}

// group returns the queue group that stores the messages, or 0 if they have not moved yet.
func (s *Store) group() (id uint64) {
	s.Read(func(state *mqttstate.State) { id = state.RetainedGroup() })
	return id
}

// call fills in r's Header and Serial, and sends r to the leader. The retained messages must already be in a queue group.
func (s *Store) call(ctx context.Context, r *mqttstate.RetainedRequest) (*mqttstate.RetainedReply, error) {
	r.Header = mqttstate.Header{Now: s.cfg.Now(), Process: s.cfg.Self, Limits: s.Limits()}
	s.Read(func(state *mqttstate.State) { r.Serial = state.Serial() })
	return s.transport.Call(ctx, s.group(), r)
}

// move moves the messages to the first group that has the default number of replicas, unless they have already moved. When
// move returns, no node reads retained messages from the meta group anymore.
func (s *Store) move(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for len(s.cfg.Meta.Groups()) == 0 { // a new cluster accepts clients before it has created its groups
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("%w: the cluster has no queue group yet", mqttstate.ErrUnavailable)
		}
	}
	_, err := s.MQTTStore.Apply(ctx, s.Placement())
	return err
}

// Placement returns the command that chooses the group for the messages. Its Group is 0 if the cluster has no queue group yet.
func (s *Store) Placement() mqttstate.MoveRetained {
	groups, replicas := s.cfg.Meta.Groups(), s.cfg.Meta.Replicas()
	if len(groups) == 0 {
		return mqttstate.MoveRetained{}
	}
	g := slices.MaxFunc(groups, func(a, b meta.GroupInfo) int { return cmp.Compare(min(a.Size, replicas), min(b.Size, replicas)) })
	return mqttstate.MoveRetained{Group: g.ID, Epoch: g.Life}
}

func unavailable(cause error) error { return fmt.Errorf("%w: %w", mqttstate.ErrUnavailable, cause) }
