package meta

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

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
	if ready := t.cfg.ClockReady; ready != nil {
		select {
		case <-ready:
		default:
			return nil
		}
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
