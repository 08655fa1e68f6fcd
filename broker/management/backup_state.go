package management

import (
	"github.com/warrenmq/warren/broker/backup"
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

func (s *backupAPI) readProgress(b *startedBackup, scope backupScope) (p backupProgress) {
	p.format = backup.VersionFor(b.header.Level)
	if p.format < backup.Version2 {
		return p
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
		p.readSessions(s.mqttStore, b.vhosts)
	}
	return p
}

func (p *backupProgress) readSessions(store mqttstate.Store, vhosts []string) {
	p.sessions = make(map[queue.ProducerID]sessionProgress)
	store.Read(func(state *mqttstate.State) {
		for _, vhost := range vhosts {
			for s := range state.Sessions(mqttstate.Key{VHost: vhost}) {
				if x := s.Exchanges(); x != nil {
					p.sessions[s.Producer] = sessionProgress{s.Key, x}
				}
			}
		}
	})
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
