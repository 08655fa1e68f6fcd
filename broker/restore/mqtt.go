package restore

import (
	"context"
	"fmt"
	"sync"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/mqttstate"
)

// These limits on in-flight MQTT records keep a restore from filling the MQTT store's command queue, which live clients also use.
const (
	mqttRecords = 1024
	mqttBytes   = 4 << 20

	exchangeBytes = 24 // bytes counted for each unfinished QoS 2 handshake
)

// mqttLoader submits several MQTT records at a time, so that they share commits.
type mqttLoader struct {
	service   *Service
	backup    uint64
	overwrite bool

	records, bytes int // count and total size of the records in flight
	pending        sync.WaitGroup

	mu                 sync.Mutex
	retained, sessions Counts
}

func (l *mqttLoader) addRetained(r *backup.Retained) {
	l.submit(mqttstate.RestoreRetained{VHost: r.VHost, Retained: r.Retained, Overwrite: l.overwrite}, r.Size(), &l.retained)
}

func (l *mqttLoader) addSession(ctx context.Context, s *backup.Session) error {
	size := len(s.ClientID) + len(s.User)
	for _, share := range s.Shares {
		size += len(share.Name) + len(share.Filter)
	}
	if x := s.Exchanges; x != nil {
		size += exchangeBytes * (len(x.Inbound) + len(x.Released) + len(x.Pinned))
		for _, note := range x.Replay {
			size += len(note.Data)
		}
		if err := l.attachOutbound(ctx, s); err != nil {
			return fmt.Errorf("MQTT session %q in virtual host %q: %w", s.ClientID, s.VHost, err)
		}
	}
	l.submit(mqttstate.RestoreSession{
		Key: mqttstate.Key{VHost: s.VHost, ClientID: s.ClientID}, User: s.User, Expiry: s.Expiry, Disconnected: s.Disconnected,
		HasQueue: s.HasQueue, Shares: s.Shares, Exchanges: s.Exchanges, Overwrite: l.overwrite,
	}, size, &l.sessions)
	return nil
}

// attachOutbound points a session's records of in-flight MQTT deliveries at the restored queue. The records refer to messages by sequence
// number. If the restore renumbered the messages, the records are dropped, and the client receives the messages again.
func (l *mqttLoader) attachOutbound(ctx context.Context, s *backup.Session) error {
	x := s.Exchanges
	if len(x.Released)+len(x.Pinned) == 0 {
		return nil
	}
	id, err := l.service.numberedQueue(ctx, Name{VHost: s.VHost, Name: mqttstate.QueueName(s.ClientID)}, l.backup)
	if id == 0 {
		x.Released, x.Pinned = nil, nil
	}
	x.MoveOutbound(0, id)
	return err
}

func (l *mqttLoader) submit(c mqttstate.Command, size int, counts *Counts) {
	if l.records >= mqttRecords || l.bytes >= mqttBytes {
		l.pending.Wait()
		l.records, l.bytes = 0, 0
	}
	l.records, l.bytes = l.records+1, l.bytes+size
	l.pending.Add(1)
	l.service.MQTT.Submit(c, func(result mqttstate.Result, err error) {
		defer l.pending.Done()
		l.mu.Lock()
		defer l.mu.Unlock()
		switch {
		case err != nil:
			counts.fail(err)
		case result.Kept:
			counts.Kept++
		default:
			counts.Restored++
		}
	})
}

// finish waits for all records.
func (l *mqttLoader) finish() (retained, sessions Counts) {
	l.pending.Wait()
	return l.retained, l.sessions
}
