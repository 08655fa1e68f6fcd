package retained

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/group"
)

// emptyTimeout is how long Empty waits for the group's leader.
const emptyTimeout = 10 * time.Second

// emptyCheck remembers the local replica for EmptyAfterStop, because a stopped node can no longer look it up.
type emptyCheck struct {
	checked atomic.Pointer[group.Group] // the replica at the last successful call of Empty
	atStop  atomic.Pointer[group.Group] // the replica when Run returned
}

// Empty reports whether the cluster has no retained messages. It queries the group's leader, because a replica that is
// still applying its log can look empty.
func (s *Store) Empty(ctx context.Context) (bool, error) {
	id, inMeta := s.location()
	if id == 0 {
		return !inMeta, nil
	}
	ctx, cancel := context.WithTimeout(ctx, emptyTimeout)
	defer cancel()
	replica, _ := s.cfg.Replica(id)
	reply, err := s.call(ctx, new(mqttstate.RetainedRequest))
	if err != nil {
		return false, err
	}
	s.emptyCheck.checked.Store(replica)
	return reply.Ledger.Messages == 0, nil
}

// EmptyAfterStop repeats the check of Empty after the cluster's only node has stopped. It returns false if the result is
// unknown. That is the case if the replica was opened or closed since Empty, because it may not have applied its whole log.
func (s *Store) EmptyAfterStop() (empty bool) {
	id, inMeta := s.location()
	if id == 0 {
		return !inMeta
	}
	replica := s.emptyCheck.atStop.Load()
	if replica == nil || replica != s.emptyCheck.checked.Load() {
		return false
	}
	var messages, applied uint64
	replica.Locked(func(state *queue.State) {
		messages, applied = state.Retained().Ledger().Messages, state.Retained().Serial()
	})
	s.Read(func(state *mqttstate.State) { empty = messages == 0 && len(state.ForwardsAfter(applied)) == 0 })
	return empty
}

// location returns the result of Store.group, and whether the meta group stores any messages at the same instant.
func (s *Store) location() (id uint64, inMeta bool) {
	s.Read(func(state *mqttstate.State) { id, inMeta = state.RetainedGroup(), state.Stats().RetainedMessages > 0 })
	return id, inMeta
}
