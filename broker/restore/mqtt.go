package restore

import (
	"cmp"
	"sync"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/mqttstate"
)

// The MQTT records that may be in flight. They leave room in the store's queue for the commands of clients.
const (
	mqttRecords = 1024
	mqttBytes   = 4 << 20
)

// mqttLoader submits MQTT records in groups, so that they share commits.
type mqttLoader struct {
	store     mqttstate.Store
	overwrite bool

	records, bytes int // in flight
	pending        sync.WaitGroup

	mu                 sync.Mutex
	retained, sessions Counts
}

func (l *mqttLoader) addRetained(r *backup.Retained) {
	l.submit(mqttstate.RestoreRetained{VHost: r.VHost, Retained: r.Retained, Overwrite: l.overwrite}, r.Size(), &l.retained)
}

func (l *mqttLoader) addSession(s *backup.Session) {
	size := len(s.ClientID) + len(s.User)
	for _, share := range s.Shares {
		size += len(share.Name) + len(share.Filter)
	}
	l.submit(mqttstate.RestoreSession{
		Key: mqttstate.Key{VHost: s.VHost, ClientID: s.ClientID}, User: s.User, Expiry: s.Expiry, Disconnected: s.Disconnected,
		HasQueue: s.HasQueue, Shares: s.Shares, Overwrite: l.overwrite,
	}, size, &l.sessions)
}

func (l *mqttLoader) submit(c mqttstate.Command, size int, counts *Counts) {
	if l.records >= mqttRecords || l.bytes >= mqttBytes {
		l.pending.Wait()
		l.records, l.bytes = 0, 0
	}
	l.records, l.bytes = l.records+1, l.bytes+size
	l.pending.Add(1)
	l.store.Submit(c, func(result mqttstate.Result, err error) {
		defer l.pending.Done()
		l.mu.Lock()
		defer l.mu.Unlock()
		switch {
		case err != nil:
			counts.Failed++
			counts.Reason = cmp.Or(counts.Reason, err.Error())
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
