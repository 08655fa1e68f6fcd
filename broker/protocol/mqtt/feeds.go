package mqtt

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/topology"
)

// bindingLinger is the delay before a feed removes an unused binding. The delay lets a reconnecting client reuse the binding.
const bindingLinger = time.Minute

// feeds manages a node's feeds. It creates and deletes their queues and bindings as subscriptions change.
type feeds struct {
	server *Server

	mu      sync.Mutex
	byVHost map[string]*feed
	serial  int64 // serial number of the most recently created binding
	tasks   sync.WaitGroup
}

// subscribe adds a filter to the feed of the connection's virtual host, and waits until all nodes have the binding.
func (fs *feeds) subscribe(ctx context.Context, c *conn, filter string) (*feedEntry, error) {
	f, b := fs.acquire(c.key.VHost, fs.server.converter.BindingKey(filter))
	e := &feedEntry{feed: f, conn: c, filter: filter, binding: b}
	var err error
	select {
	case <-b.ready:
		if err = b.err; err == nil {
			err = f.add(e)
		}
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		fs.release(f, b)
		return nil, err
	}
	return e, nil
}

// acquire finds a binding that covers key, and increments the binding's reference count. If the feed or binding does not exist, acquire
// starts creating it.
func (fs *feeds) acquire(vhost, key string) (*feed, *feedBinding) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	s, f := fs.server, fs.byVHost[vhost]
	if f == nil {
		f = &feed{server: s, vhost: vhost, opened: make(chan struct{}), conns: make(map[*conn]int), decoder: convert.Decoder{Converter: s.converter}}
		if fs.byVHost == nil {
			fs.byVHost = make(map[string]*feed)
		}
		fs.byVHost[vhost] = f
		fs.tasks.Go(f.open)
	}
	b, key := f.bindings.find(key)
	if b != nil && b.established && !s.bound(&b.Binding) { // an operator has removed the binding or its exchange
		f.bindings.remove(b)
		b = nil
	}
	if b == nil {
		// The serial number makes each binding unique, so a delayed unbind cannot remove a newer binding with the same key.
		fs.serial++
		b = &feedBinding{ready: make(chan struct{}), Binding: topology.Binding{
			VHost: vhost, Source: s.cfg.Exchange, RoutingKey: key, Arguments: topology.Arguments{"x-mqtt-serial": fs.serial},
		}}
		f.bindings.add(b)
		fs.tasks.Go(func() { fs.establish(f, b) })
	}
	b.users++
	if b.linger != nil {
		b.linger.Stop()
		b.linger = nil
	}
	return f, b
}

func (s *Server) bound(b *topology.Binding) (bound bool) {
	s.node.Definitions.View(func(t *topology.Topology) { bound = t.Bound(b) })
	return bound
}

// establish binds the feed's queue.
func (fs *feeds) establish(f *feed, b *feedBinding) {
	defer close(b.ready)
	<-f.opened
	if b.err = f.err; b.err == nil {
		b.Destination = f.queue.Name
		_, b.err = fs.server.change(context.Background(), topology.Bind{Binding: b.Binding, Connection: f.queue.Owner})
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	b.established = b.err == nil
	if !b.established {
		fs.drop(f, b)
	}
}

// release undoes acquire.
func (fs *feeds) release(f *feed, b *feedBinding) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	b.users--
	if b.users > 0 || !f.bindings.has(b) || fs.byVHost[f.vhost] != f {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(bindingLinger, func() {
		fs.mu.Lock()
		defer fs.mu.Unlock()
		if b.linger == timer {
			fs.drop(f, b)
		}
	})
	b.linger = timer
}

// drop removes a binding, and removes the feed if that was its last binding. The caller holds fs.mu.
func (fs *feeds) drop(f *feed, b *feedBinding) {
	if fs.byVHost[f.vhost] != f || !f.bindings.has(b) {
		return
	}
	f.bindings.remove(b)
	if f.bindings.len() == 0 {
		delete(fs.byVHost, f.vhost)
		fs.tasks.Go(f.close)
		return
	}
	if b.established {
		fs.tasks.Go(func() {
			if _, err := fs.server.change(context.Background(), topology.Unbind{Binding: b.Binding, Connection: f.queue.Owner}); err != nil {
				fs.server.node.Logger.Warn("cannot remove an unused binding for QoS 0 subscriptions", "vhost", f.vhost, "key", b.RoutingKey, "error", err)
			}
		})
	}
}

// forget removes a feed whose queue is gone.
func (fs *feeds) forget(f *feed) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.byVHost[f.vhost] == f {
		delete(fs.byVHost, f.vhost)
	}
}

// close closes all feeds, after their connections have ended.
func (fs *feeds) close() {
	fs.mu.Lock()
	for _, f := range fs.byVHost {
		fs.tasks.Go(f.close)
	}
	fs.byVHost = nil
	fs.mu.Unlock()
	fs.tasks.Wait()
}
