package meta

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
)

// MQTTStore implements mqttstate.Store on the meta group.
type MQTTStore struct {
	*mqttPipeline
	fsm   *fsm
	node  *raftNode
	lease *Lease
}

var _ mqttstate.Store = (*MQTTStore)(nil)

// MQTT returns the store for the replicated MQTT state. The store is usable only while Run is running.
func (m *Meta) MQTT() *MQTTStore { return m.mqtt }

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
