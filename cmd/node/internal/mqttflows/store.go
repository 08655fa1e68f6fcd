// Package mqttflows connects MQTT sessions with the queue groups that store their unfinished QoS flows. It chooses a group for
// each session, and deletes the records of sessions that have ended.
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
)

const (
	// cleanupEvery is the interval between cleanup rounds, and the time limit for one group's round.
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

// Place implements mqttstate.FlowStore. After the preferred group come the groups that this node leads, and then those with a
// known leader. A group with fewer replicas than the default is never chosen.
func (s *Store) Place(preferred uint64) (group uint64, ok bool) {
	var ledHere, ledElsewhere, others []uint64
	for _, g := range s.Meta.Groups() {
		_, _, leads := s.Engines.Engine(g.ID)
		switch node, hosted := s.Engines.Leader(g.ID); {
		case g.Size < s.Meta.Replicas():
		case g.ID == preferred:
			return g.ID, true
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

// Run deletes obsolete records from the groups that this node leads, until ctx ends. Comparing the records with the meta
// group covers every way in which a session can end, also while its queue group has no leader.
func (s *Store) Run(ctx context.Context) error {
	positions := make(map[uint64]queue.ProducerID)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.Next(cleanupEvery):
		}
		for _, g := range s.Meta.Groups() {
			if engine, _, leads := s.Engines.Engine(g.ID); leads {
				positions[g.ID] = s.cleanUp(ctx, g.ID, leader.Flows{Engine: engine}, positions[g.ID])
			}
		}
	}
}

// cleanUp examines a group's records from a position, and returns where the next round continues. A round ends at a page
// with few obsolete records, so its cost depends on the number of ended sessions and not on the number of live ones.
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
