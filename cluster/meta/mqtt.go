package meta

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// MQTTStore implements mqttstate.Store on the meta group.
type MQTTStore struct {
	*mqttPipeline
	fsm   *fsm
	node  *raftNode
	lease *Lease
}

var _ mqttstate.Store = (*MQTTStore)(nil)

// Apply implements mqttstate.Store.
func (s *MQTTStore) Apply(ctx context.Context, c mqttstate.Command) (mqttstate.Result, error) {
	var decided atomic.Bool // set when the result arrives or ctx ends, whichever comes first
	done := make(chan mqttstate.Outcome, 1)
	open, isOpen := c.(mqttstate.Open)
	if isOpen {
		if err := s.cfg.guard().CheckSession(open); err != nil {
			return mqttstate.Result{}, err
		}
	}
	s.Submit(c, func(r mqttstate.Result, err error) {
		if !decided.Swap(true) {
			done <- mqttstate.Outcome{Result: r, Err: err}
		} else if isOpen && err == nil {
			s.Submit(abortOf(open), nil)
		}
	})
	select {
	case out := <-done:
		return out.Result, out.Err
	case <-ctx.Done():
	}
	if decided.Swap(true) {
		out := <-done
		return out.Result, out.Err
	}
	return mqttstate.Result{}, mqttUnavailable(ctx.Err())
}

// Sync implements mqttstate.Store. It waits until this node has applied every change acknowledged before the call.
func (s *MQTTStore) Sync(ctx context.Context) error {
	now := time.Now()
	if s.lease.Covers(now) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.ApplyTimeout)
	defer cancel()
	return mqttUnavailable(s.lease.Await(ctx, now))
}

// Read implements mqttstate.Store.
func (s *MQTTStore) Read(read func(*mqttstate.State)) {
	s.fsm.view(func(s *state) { read(s.mqtt) })
}

// Watch implements mqttstate.Store.
func (s *MQTTStore) Watch(evicted func(mqttstate.Eviction)) {
	f := s.fsm
	f.order.Lock()
	defer f.order.Unlock()
	f.evicted = append(f.evicted, evicted)
}

// Await waits until the local MQTT state satisfies condition. It checks the condition after each log entry.
func (s *MQTTStore) Await(ctx context.Context, condition func(*mqttstate.State) bool) error {
	for {
		var met bool
		applied := s.fsm.progress.now()
		s.Read(func(state *mqttstate.State) { met = condition(state) })
		if met {
			return nil
		}
		if s.fsm.progress.await(ctx, applied+1) <= applied {
			return ctx.Err()
		}
	}
}

// AwaitWills implements mqttstate.Store.
func (s *MQTTStore) AwaitWills(ctx context.Context, k mqttstate.Key) error {
	return s.Await(ctx, func(state *mqttstate.State) bool { return !state.HasPendingWill(k) })
}

// Limits returns the effective limits for this node's commands.
func (s *MQTTStore) Limits() mqttstate.Limits { return s.cfg.MQTTLimits.WithDefaults() }

// Leads reports whether this node is the meta leader.
func (s *MQTTStore) Leads() bool {
	_, err := s.node.leads()
	return err == nil
}

func mqttUnavailable(cause error) error {
	if cause == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", mqttstate.ErrUnavailable, cause)
}

// CheckOpen returns the error, if any, with which Apply would refuse o after the session's current connection has ended. It reads only
// this node's copy of the state.
func (s *MQTTStore) CheckOpen(o mqttstate.Open) (err error) {
	var ends bool
	level := s.local.Level()
	s.Read(func(state *mqttstate.State) { ends, err = state.CheckOpen(o, s.Limits(), level) })
	if err != nil {
		return err
	}
	if ends {
		o.ClientID = "" // no record has this ID, so the guard requires memory for a new record
	}
	return s.cfg.guard().CheckSession(o)
}

// expireRounds limits the MQTT Expire commands per housekeeping round, so that a mass expiry does not delay other work.
const expireRounds = 8

// errOvertaken rejects a timed-out MQTT batch that reached the log after a later one from the same node, to keep commands in order.
var errOvertaken = errors.New("a later MQTT batch of the same node was already applied")

var errRestoreLevel = errors.New("restoring MQTT state requires cluster level 3; upgrade all nodes")

// applyMQTT applies a batch of MQTT commands. If a command ends a session or shared subscription, the associated queues are deleted. A
// batch without such deletions changes no definitions, so it does not notify topology watchers.
func (s *state) applyMQTT(origin *session, c *pb.MetaCommand, eff *effects) (r topology.Result, outcomes []mqttstate.Outcome, err error) {
	switch {
	case s.level < level.Second:
		return r, nil, mqttstate.ErrUnsupported
	case c.GetNumber() < origin.lastMQTT:
		return r, nil, errOvertaken
	}
	origin.lastMQTT = c.GetNumber()
	batch, err := mqttstate.DecodeBatch(c.GetMqtt())
	if err != nil {
		return r, nil, err
	}
	if s.level < level.Third && batch.Restores() {
		return r, nil, errRestoreLevel
	}
	if s.level < level.Fourth && batch.RestoresExchanges() {
		return r, nil, level.Require("restoring unfinished MQTT exchanges", level.Fourth, s.level)
	}
	batch.Level = s.level
	outcomes, effects := s.mqtt.Apply(batch, func(name string) bool { return s.topology.VHost(name) != nil })
	eff.evictions = append(eff.evictions, effects.Evictions...)
	for _, ref := range effects.Delete {
		// Never delete an exclusive queue here. The client may have reconnected and declared it under the same name for its new session.
		if q := s.topology.Queue(ref.VHost, ref.Name); q != nil && !q.Exclusive {
			deleted, err := s.topology.Apply(topology.DeleteQueue{VHost: ref.VHost, Name: ref.Name})
			if err != nil {
				return r, nil, err
			}
			r.Changes = append(r.Changes, deleted.Changes...)
		}
	}
	return r, outcomes, nil
}

// mqttSessions disconnects the MQTT sessions of dead processes and expires MQTT state that is due. A process counts as dead at once if it
// is known to have exited, and otherwise after DropAfter. An idle round reads only one record per process and a single deadline.
func (t *leaderState) mqttSessions(ctx context.Context, v view) error {
	if v.closed {
		return nil
	}
	if ready := t.cfg.ClockReady; ready != nil && !wait.Closed(ready) {
		return nil
	}
	var gone []mqttstate.Process
	t.fsm.view(func(s *state) {
		for _, p := range s.mqtt.Processes() {
			n, known := s.nodes[p.Node]
			if !known || p.Epoch < n.Epoch || p.Epoch <= v.ended[p.Node] || t.dead.atLeast(p.Node, t.cfg.DropAfter) {
				gone = append(gone, p)
			}
		}
	})
	for _, p := range gone {
		t.log.Info("disconnecting the MQTT sessions of a node that is down or has restarted", "node", p.Node, "epoch", p.Epoch)
		if _, err := t.mqtt.Apply(ctx, mqttstate.Abandon{Process: p}); err != nil {
			return fmt.Errorf("disconnect the MQTT sessions of node %s: %w", p.Node, err)
		}
	}
	for range expireRounds {
		var due bool
		t.mqtt.Read(func(s *mqttstate.State) { due = s.Due(t.cfg.Clock.Now()) })
		if !due {
			break
		}
		if _, err := t.mqtt.Apply(ctx, mqttstate.Expire{}); err != nil {
			return fmt.Errorf("expire MQTT sessions and retained messages: %w", err)
		}
	}
	return nil
}
