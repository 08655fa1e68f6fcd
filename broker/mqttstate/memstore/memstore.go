// Package memstore implements mqttstate.Store in the memory of one process, for tests. Commands are applied
// synchronously, and every virtual host exists.
package memstore

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/internal/wait"
)

// Cluster holds a single State shared by several simulated nodes.
type Cluster struct {
	Limits      mqttstate.Limits // set it before the first command
	deleteQueue func(vhost, name string)

	// Level is the cluster level at which commands are applied.
	Level atomic.Uint64

	mu       sync.Mutex
	state    *mqttstate.State
	watchers map[string][]func(mqttstate.Eviction)
	changed  chan struct{} // closed and replaced by each command
}

// New returns an empty cluster. The optional deleteQueue callback must delete the named queue unless the queue is exclusive.
func New(deleteQueue func(vhost, name string)) *Cluster {
	return &Cluster{
		deleteQueue: deleteQueue, state: mqttstate.New(),
		watchers: make(map[string][]func(mqttstate.Eviction)), changed: make(chan struct{}),
	}
}

// Node returns the Store of the named node.
func (c *Cluster) Node(name string) *Store { return &Store{c, mqttstate.Process{Node: name, Epoch: 1}} }

// Kill disconnects the sessions of a node, as the meta leader does when it declares the node dead.
func (c *Cluster) Kill(name string) {
	c.Node("").Submit(mqttstate.Abandon{Process: c.Node(name).process}, nil)
}

// Expire processes the due will delays, session expiries and retained message expiries, as the meta leader does every second.
func (c *Cluster) Expire() { c.Node("").Submit(mqttstate.Expire{}, nil) }

// Store is one node's view of a Cluster.
type Store struct {
	cluster *Cluster
	process mqttstate.Process
}

// Submit applies a command and calls done.
func (s *Store) Submit(c mqttstate.Command, done func(mqttstate.Result, error)) {
	if result, err := s.Apply(context.Background(), c); done != nil {
		done(result, err)
	}
}

// Apply applies a command.
func (s *Store) Apply(_ context.Context, command mqttstate.Command) (mqttstate.Result, error) {
	c := s.cluster
	header := mqttstate.Header{Now: time.Now(), Process: s.process, Limits: c.Limits.WithDefaults()}
	rand.Read(header.Seed[:])
	batch, err := mqttstate.DecodeBatch(mqttstate.AppendCommand(mqttstate.AppendHeader(nil, header), command))
	if err != nil {
		return mqttstate.Result{}, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	batch.Level = c.Level.Load()
	outcomes, effects := c.state.Apply(batch, func(string) bool { return true })
	for _, q := range effects.Delete {
		if c.deleteQueue != nil {
			c.deleteQueue(q.VHost, q.Name)
		}
	}
	for _, e := range effects.Evictions {
		for _, evicted := range c.watchers[e.Process.Node] {
			evicted(e)
		}
	}
	close(c.changed)
	c.changed = make(chan struct{})
	return outcomes[0].Result, outcomes[0].Err
}

// CheckOpen returns the error, if any, with which Apply would refuse o after the session's current connection has ended.
func (s *Store) CheckOpen(o mqttstate.Open) (err error) {
	c := s.cluster
	s.Read(func(state *mqttstate.State) { _, err = state.CheckOpen(o, c.Limits.WithDefaults(), c.Level.Load()) })
	return err
}

// Sync returns immediately, because there is only one copy of the state.
func (s *Store) Sync(context.Context) error { return nil }

// Read passes the state to the callback.
func (s *Store) Read(read func(*mqttstate.State)) {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	read(s.cluster.state)
}

// Watch registers a callback for connections of this node that lose their session. It runs with the Cluster's lock held.
func (s *Store) Watch(evicted func(mqttstate.Eviction)) {
	s.Read(func(*mqttstate.State) {
		s.cluster.watchers[s.process.Node] = append(s.cluster.watchers[s.process.Node], evicted)
	})
}

// Await blocks until the state satisfies condition.
func (s *Store) Await(ctx context.Context, condition func(*mqttstate.State) bool) error {
	for {
		var met bool
		var changed chan struct{}
		s.Read(func(state *mqttstate.State) { met, changed = condition(state), s.cluster.changed })
		if met {
			return nil
		}
		if !wait.On(ctx, changed) {
			return ctx.Err()
		}
	}
}

// AwaitWills blocks until the client has no pending will message.
func (s *Store) AwaitWills(ctx context.Context, k mqttstate.Key) error {
	return s.Await(ctx, func(state *mqttstate.State) bool { return !state.HasPendingWill(k) })
}
