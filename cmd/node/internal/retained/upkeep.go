package retained

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	upkeepEvery   = time.Second
	upkeepTimeout = 5 * time.Second
)

// upkeep does the Store's periodic background work. Each round starts from the replicated state, so it can safely fail at any point.
type upkeep struct {
	store  *Store
	ledger atomic.Pointer[queue.RetainedLedger] // the leader's latest ledger, for a node without a replica
}

func (u *upkeep) run(ctx context.Context) {
	for wait.On(ctx, tick.Next(upkeepEvery)) {
		err := u.round(ctx)
		if err != nil {
			u.store.cfg.Logger.Debug("maintenance of retained MQTT messages was interrupted; will retry", "error", err)
		}
	}
}

func (u *upkeep) round(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, upkeepTimeout)
	defer cancel()
	s, id := u.store, u.store.group()
	pair := s.cfg.Meta.Pair().Get()
	if id == 0 {
		if !pair.Closed && s.Leads() && s.cfg.Meta.Level() >= level.Fourth && s.Ledger().Messages > 0 {
			return s.move(ctx)
		}
		return nil
	}
	if engine, _, leads := s.cfg.Engines.Engine(id); leads {
		log := leader.RetainedLog(engine)
		switch {
		case pair.Frozen:
			return nil
		case pair.Closed: // the forwards were accepted before the cluster closed
			return u.finishForwards(ctx, log)
		}
		return errors.Join(u.finishForwards(ctx, log), u.expire(ctx, log))
	}
	if _, hosted := s.cfg.Replica(id); hosted {
		return nil
	}
	reply, err := s.call(ctx, new(mqttstate.RetainedRequest))
	if err == nil {
		u.ledger.Store(&reply.Ledger)
	}
	return err
}

// finishForwards commits the waiting forwards in the queue group, and then removes them from the meta group.
func (u *upkeep) finishForwards(ctx context.Context, log leader.Log) error {
	if !u.store.hasForwards() {
		return nil
	}
	err := u.store.Flush(ctx)
	if err != nil {
		return err
	}
	_, err = u.store.MQTTStore.Apply(ctx, mqttstate.RetainedForwarded{Through: appliedSerial(log)})
	return err
}

// expire removes the expired messages. It waits for the cluster's time, because this node's own clock may be wrong.
func (u *upkeep) expire(ctx context.Context, log leader.Log) error {
	s := u.store
	if !wait.Closed(s.cfg.ClockReady) {
		return nil
	}
	now := milliseconds(s.cfg.Now())
	for {
		var due bool
		log.Locked(func(state *queue.State) { due = state.Retained().HasExpired(now) })
		if !due {
			return nil
		}
		_, err := s.server.commit(ctx, log, &mqttstate.RetainedRequest{Header: mqttstate.Header{Limits: s.Limits()}}, now)
		if err != nil {
			return err
		}
	}
}

// Ledger returns the counts of the cluster's retained messages, as far as this node knows them. Only Messages and Bytes are
// set while the meta group stores the messages.
func (s *Store) Ledger() (ledger queue.RetainedLedger) {
	id := s.group()
	if id == 0 {
		var stats mqttstate.Stats
		s.Read(func(state *mqttstate.State) { stats = state.Stats() })
		return queue.RetainedLedger{Messages: uint64(stats.RetainedMessages), Bytes: uint64(stats.RetainedBytes)}
	}
	if replica, hosted := s.cfg.Replica(id); hosted {
		replica.Locked(func(state *queue.State) { ledger = state.Retained().Ledger() })
	} else if latest := s.upkeep.ledger.Load(); latest != nil {
		ledger = *latest
	}
	return ledger
}

// Memory estimates the bytes of this node's index of retained messages.
func (s *Store) Memory() (bytes int64) {
	if replica, hosted := s.cfg.Replica(s.group()); hosted {
		replica.Locked(func(state *queue.State) { bytes = state.Retained().Memory() })
	}
	return bytes
}
