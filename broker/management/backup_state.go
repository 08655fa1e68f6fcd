package management

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/management/internal/mqtt"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// backupProgress holds the shovel and federation checkpoints and the unfinished MQTT QoS flows, which keep a restored cluster from
// resending messages. It must not be newer than the captured queues, or the restored cluster would treat messages that the backup lacks as
// already sent. It is empty in backup format 1.
type backupProgress struct {
	format        uint32
	checkpoints   []*backup.Checkpoint
	sessions      map[queue.ProducerID]sessionProgress // by the session's producer
	inbound       map[queue.StoredStamp]bool           // identifies the publishes whose inbound MQTT QoS 2 flows are unfinished
	exchangeNames map[uint64]string                    // names of the deduplicating exchanges, by serial number
}

type sessionProgress struct {
	key       mqttstate.Key
	exchanges *mqttstate.Exchanges
}

func (s *backupAPI) readProgress(ctx context.Context, b *startedBackup, scope backupScope) (p backupProgress, err error) {
	p.format = backup.VersionFor(b.header.Level)
	if p.format < backup.Version2 {
		return p, nil
	}
	if s.restore != nil && s.restore.Links != nil && scope.queue == "" {
		p.checkpoints = s.restore.Links.Checkpoints(scope.vhost)
	}
	p.exchangeNames = make(map[uint64]string)
	s.defs.View(func(t *topology.Topology) {
		for _, vhost := range b.vhosts {
			for _, x := range t.Exchanges(vhost) {
				if x.Deduplication().Enabled() {
					p.exchangeNames[x.Serial] = x.Name
				}
			}
		}
	})
	if s.mqttStore != nil {
		p.sessions, err = s.readSessions(ctx, b.vhosts, scope.queue)
	}
	return p, err
}

// readSessions returns the MQTT sessions that have unfinished flows. If onlyQueue is set, it contacts only the queue group that stores the
// flows of that queue's session. The backup then does not depend on unrelated groups.
func (s *backupAPI) readSessions(ctx context.Context, vhosts []string, onlyQueue string) (map[queue.ProducerID]sessionProgress, error) {
	sessions, groups := make(map[queue.ProducerID]sessionProgress), make(map[uint64]bool)
	s.mqttStore.Read(func(state *mqttstate.State) {
		for _, vhost := range vhosts {
			for session := range state.Sessions(mqttstate.Key{VHost: vhost}) {
				if x := session.Exchanges(); x != nil {
					sessions[session.Producer] = sessionProgress{session.Key, x}
				}
				if session.Flows.Group != 0 && (onlyQueue == "" || onlyQueue == mqttstate.QueueName(session.ClientID)) {
					groups[session.Flows.Group] = true
				}
			}
		}
	})
	for _, g := range mqtt.ReadFlows(ctx, s.mqttStore, s.mqttFlows, groups) {
		if g.Err != nil {
			return nil, fmt.Errorf("cannot read the MQTT sessions for a backup: %w", g.Err)
		}
		for _, session := range g.Sessions {
			sessions[session.Producer] = sessionProgress{session.Key, session.Exchanges()}
		}
	}
	return sessions, nil
}

// matchQueues prepares the MQTT sessions for the backup file. It drops the outbound QoS flows of deleted queues, and fills p.inbound.
func (p *backupProgress) matchQueues(queues []*topology.Queue) {
	if len(p.sessions) == 0 {
		return
	}
	ids := make(map[mqttstate.QueueRef]queue.ID, len(queues))
	for _, q := range queues {
		ids[mqttstate.QueueRef{VHost: q.VHost, Name: q.Name}] = q.ID
	}
	p.inbound = make(map[queue.StoredStamp]bool)
	for _, s := range p.sessions {
		s.exchanges.MoveOutbound(ids[mqttstate.QueueRef{VHost: s.key.VHost, Name: mqttstate.QueueName(s.key.ClientID)}], 0)
		for _, in := range s.exchanges.Inbound {
			p.inbound[mqttstate.RestoredStamp(s.exchanges.Producer, in.Number)] = true
		}
	}
}

// complete converts a captured record to its file format. Queues detect repeated publishes by their stamps (producer and number). Only an
// unfinished MQTT QoS 2 flow can repeat a publish after a restore, so all other stamps are dropped.
func (p *backupProgress) complete(r backup.Record) backup.Record {
	switch r := r.(type) {
	case *backup.Window:
		r.Exchange = p.exchangeNames[r.ExchangeSerial]
	case *backup.Stamps:
		needed := new(backup.Stamps)
		for _, s := range r.Stored {
			if stamp := mqttstate.RestoredStamp(s.Producer, s.Number); p.inbound[stamp] {
				needed.Stored = append(needed.Stored, stamp)
			}
		}
		return needed
	}
	return r
}
