package core

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// A policy or a redeclaration can change a queue's settings while it has consumers. Deliveries do not look the settings up. Instead, a
// change wakes the clients of the virtual host, which refresh their copies.

// SettingsWatcher is an optional interface of a Conn that tracks consumer timeouts itself.
type SettingsWatcher interface {
	// SettingsChanged is called on the client's goroutine, before Attend, if the settings of a queue may have changed.
	SettingsChanged()
}

// settingsChanges collects the virtual hosts whose clients have to be woken.
type settingsChanges struct {
	wake chan struct{}

	mu     sync.Mutex
	vhosts map[string]bool // "" stands for all virtual hosts
}

// DefinitionsChanged makes changed queue settings reach the running consumers. Call it with every change of this node's definitions. It
// does not block.
func (b *Broker) DefinitionsChanged(changes []topology.Change) {
	s := &b.changedSettings
	for _, change := range changes {
		var vhost string
		switch change.Kind {
		case topology.QueueChanged:
			vhost = change.Queue.VHost
		case topology.Reset:
		default:
			continue
		}
		s.mu.Lock()
		s.vhosts[vhost] = true
		s.mu.Unlock()
		wait.Signal(s.wake)
	}
}

func (b *Broker) announceSettings(ctx context.Context) {
	s := &b.changedSettings
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		}
		s.mu.Lock()
		vhosts := s.vhosts
		s.vhosts = make(map[string]bool)
		s.mu.Unlock()
		for _, c := range b.named("") {
			if vhosts[""] || vhosts[c.Info.VHost] {
				c.settingsChanged.Store(true)
				c.Wake()
			}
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
