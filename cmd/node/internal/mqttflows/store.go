// Package mqttflows stores the unfinished QoS flows of MQTT sessions in queue groups. It chooses a group for each session, and deletes a
// session's records after the session ends.
package mqttflows

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// cleanupEvery is the interval between cleanup rounds. It is also the time limit for cleaning up one group.
	cleanupEvery = 5 * time.Second
	// cleanupPage is the number of records that are examined at once.
	cleanupPage = 1024
)

// Store implements mqttstate.FlowStore.
type Store struct {
	*edge.Flows
	Meta    *meta.Meta
	Engines edge.Local
	Logger  *slog.Logger
}

// Enabled implements mqttstate.FlowStore.
func (s *Store) Enabled() bool { return s.Meta.Level() >= level.Fourth }

// Place implements mqttstate.FlowStore. It tries the preferred group first, then groups led by this node, and then any group with a known
// leader. It never chooses a group with fewer replicas than the default. Only the preferred group may have more, because flows keep a
// group from being removed.
func (s *Store) Place(preferred uint64) (group uint64, ok bool) {
	var ledHere, ledElsewhere, others []uint64
	for _, g := range s.Meta.Groups() {
		_, _, leads := s.Engines.Engine(g.ID)
		switch node, hosted := s.Engines.Leader(g.ID); {
		case g.Size < s.Meta.Replicas():
		case g.ID == preferred:
			return g.ID, true
		case g.Size > s.Meta.Replicas():
		case leads:
			ledHere = append(ledHere, g.ID)
		case node != "":
			ledElsewhere = append(ledElsewhere, g.ID)
		case !hosted:
			others = append(others, g.ID)
		}
	}
	for _, groups := range [...][]uint64{ledHere, ledElsewhere, others} {
		if len(groups) > 0 {
			return groups[rand.IntN(len(groups))], true
		}
	}
	return 0, false
}

// Memory estimates the bytes of the flow records in a node's replicas.
func Memory(replicas []*group.Group) (bytes int64) {
	for _, g := range replicas {
		g.Locked(func(s *queue.State) { bytes += s.FlowBytes() })
	}
	return bytes
}

// Run deletes obsolete records from the groups led by this node, until ctx ends. It compares the records with the sessions in the meta
// group. This finds every ended session, even if the session ended while its queue group had no leader.
func (s *Store) Run(ctx context.Context) error {
	positions := make(map[uint64]queue.ProducerID)
	for wait.On(ctx, tick.Next(cleanupEvery)) {
		if s.Meta.Pair().Get().Closed { // a standby may have a session's records before it has the session
			continue
		}
		for _, g := range s.Meta.Groups() {
			if engine, _, leads := s.Engines.Engine(g.ID); leads {
				positions[g.ID] = s.cleanUp(ctx, g.ID, leader.Flows{Engine: engine}, positions[g.ID])
			}
		}
	}
	return nil
}

// cleanUp scans a group's records from the given position and returns the start position for the next round. A round stops at the first
// page with few obsolete records. Its cost therefore depends only on the number of ended sessions.
func (s *Store) cleanUp(ctx context.Context, group uint64, flows leader.Flows, from queue.ProducerID) queue.ProducerID {
	ctx, cancel := context.WithTimeout(ctx, cleanupEvery)
	defer cancel()
	for {
		sessions, next := flows.Sessions(from, cleanupPage)
		s.Meta.MQTT().Read(func(state *mqttstate.State) {
			sessions = slices.DeleteFunc(sessions, func(f queue.FlowSession) bool { return state.NeedsFlows(group, f) })
		})
		if len(sessions) == 0 {
			return next
		}
		var deletions queue.ChangeFlows
		for _, session := range sessions {
			deletions.Changes = append(deletions.Changes, queue.FlowChange{Action: queue.FlowDelete, Session: session})
		}
		if _, err := flows.Change(ctx, deletions); err != nil {
			s.Logger.Debug("cannot delete the QoS 2 state of ended MQTT sessions; will retry", "group", group, "error", err)
			return from
		}
		if len(sessions) < cleanupPage/16 {
			return next
		}
		from = next
	}
}
