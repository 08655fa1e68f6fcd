package core

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// Permissions and queue settings can change while a consumer runs. Deliveries do not look them up. Instead, a change wakes the affected
// clients, which check their consumers again.

// changeSet collects the names of changed users or virtual hosts, and wakes their clients in the background.
type changeSet struct {
	wake chan struct{}

	mu    sync.Mutex
	names map[string]bool // "" stands for all names
}

func newChangeSet() *changeSet {
	return &changeSet{names: make(map[string]bool), wake: make(chan struct{}, 1)}
}

// add records a change without blocking. If the set already has limit names, the change applies to all clients.
func (s *changeSet) add(name string, limit int) {
	s.mu.Lock()
	if len(s.names) >= limit {
		name = ""
	}
	s.names[name] = true
	s.mu.Unlock()
	wait.Signal(s.wake)
}

// run wakes the affected clients until ctx ends. watch returns a client's name in the set, and the flag to set before waking it.
func (s *changeSet) run(ctx context.Context, b *Broker, watch func(*Client) (name string, changed *atomic.Bool)) {
	for wait.On(ctx, s.wake) {
		s.mu.Lock()
		names := s.names
		s.names = make(map[string]bool)
		s.mu.Unlock()
		affected := b.clientsWhere(func(c *Client) bool {
			name, _ := watch(c)
			return names[""] || names[name]
		})
		for _, c := range affected {
			_, changed := watch(c)
			changed.Store(true)
			c.Wake()
		}
	}
}

func watchPermissions(c *Client) (string, *atomic.Bool) { return c.Info.User, &c.permissionsChanged }
func watchSettings(c *Client) (string, *atomic.Bool)    { return c.Info.VHost, &c.settingsChanged }

// maxRevokedUsers limits the number of users tracked by name. Above this limit, all clients are rechecked.
const maxRevokedUsers = 1000

// Revise cancels a user's consumers that have lost a read permission. An empty user name means all users. Call Revise after
// a permission change. It does not block. RabbitMQ, in contrast, rechecks consumers only when a client renews its secret.
func (b *Broker) Revise(user string) { b.revoked.add(user, maxRevokedUsers) }

// SettingsWatcher is an optional interface of a Conn that tracks consumer timeouts itself.
type SettingsWatcher interface {
	// SettingsChanged is called on the client's goroutine, before Attend, if the settings of a queue may have changed.
	SettingsChanged()
}

// DefinitionsChanged makes changed queue settings reach the running consumers, and disconnects the clients of lost queues. Call it with
// every change of this node's definitions. It does not block.
func (b *Broker) DefinitionsChanged(changes []topology.Change) {
	b.closeClientsOfLostQueues(changes)
	for _, change := range changes {
		switch change.Kind {
		case topology.QueueChanged:
			b.changedSettings.add(change.Queue.VHost, math.MaxInt)
		case topology.Reset:
			b.changedSettings.add("", math.MaxInt)
		default:
		}
	}
}

// refreshSettings applies the queues' current settings to the client's consumers.
func (c *Client) refreshSettings() {
	for _, s := range c.listSessions() {
		for _, k := range s.consumers {
			k.RefreshSettings()
			k.rescheduleTimeout()
		}
	}
	if w, ok := c.conn.(SettingsWatcher); ok {
		w.SettingsChanged()
	}
}

// liveSettings are the parts of a subscriber's Source that follow the queue's settings.
type liveSettings struct {
	timeout          atomic.Int64 // a time.Duration
	countsDeliveries atomic.Bool
}

func (l *liveSettings) store(s *Source) {
	l.timeout.Store(int64(s.Timeout))
	l.countsDeliveries.Store(s.countsDeliveries)
}

// CurrentTimeout returns the acknowledgement timeout, or 0 if there is none. Unlike Timeout, it follows changes of the queue's settings.
// Any goroutine may call it.
func (k *Subscriber) CurrentTimeout() time.Duration { return time.Duration(k.current.timeout.Load()) }

// RefreshSettings reads the queue's settings again. The caller must not hold a lock.
func (k *Subscriber) RefreshSettings() {
	k.session.viewSource(k.Queue.ID, func(s Source) {
		if k.ownTimeout {
			s.Timeout = k.Timeout
		}
		k.current.store(&s)
	})
}

// QueueTimeout returns the current acknowledgement timeout of a message from Get. exists is false if the queue was deleted. The caller
// must not hold a lock.
func (s *Session) QueueTimeout(id queue.ID) (timeout time.Duration, exists bool) {
	s.viewSource(id, func(s Source) { timeout, exists = s.Timeout, true })
	return timeout, exists
}

// viewSource calls read unless the queue was deleted. The definitions do not change during the call.
func (s *Session) viewSource(id queue.ID, read func(Source)) {
	s.c.cfg.Definitions.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			read(s.c.sourceWith(q, t.Settings(q)))
		}
	})
}
