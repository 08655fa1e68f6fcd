package mqtt

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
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
		xmaps.Put(&fs.byVHost, vhost, f)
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

// feedBinding is a binding to a feed's queue. Any number of subscriptions can share the binding.
type feedBinding struct {
	topology.Binding
	ready chan struct{} // closed when err is set
	err   error

	// Guarded by feeds.mu.
	established bool
	users       int
	linger      *time.Timer // delays the binding's removal while no subscription uses it
}

// Once many bindings have similar keys, new subscriptions share one wildcard binding. For example, devices/1/cmd, devices/2/cmd and so on
// lead to devices.*.cmd. Each threshold is the number of existing bindings that the wildcard key must cover before it is used.
const (
	widenWordAt   = 16  // threshold for replacing one word with *
	widenPrefixAt = 256 // threshold for replacing all words after a prefix with #
	// maxWidenedWords is the number of leading words in a binding key that are candidates for a wildcard.
	maxWidenedWords = 8
)

// feedBindings is the set of a feed's bindings. The zero value is empty.
type feedBindings struct {
	byKey   map[string]*feedBinding
	covered map[string]int // for each candidate wildcard key, the number of existing bindings that it would cover
}

type widerKey struct {
	key       string
	threshold int
}

// widerKeys returns wildcard generalizations of key, narrowest first. A long key has none, because they would take too much memory.
func widerKeys(key string) (keys []widerKey) {
	if len(key) > topicfilter.MaxLength {
		return nil
	}
	words := strings.Split(key, ".")
	n := min(len(words), maxWidenedWords)
	for i, word := range words[:n] {
		if word != "*" && word != "#" && word != "" { // replacing an empty word with * could push the key over the length limit
			wider := slices.Clone(words)
			wider[i] = "*"
			keys = append(keys, widerKey{strings.Join(wider, "."), widenWordAt})
		}
	}
	for i := n - 1; i >= 0; i-- {
		if wider := strings.Join(append(words[:i:i], "#"), "."); wider != key && len(wider) <= max(len(key), 1) {
			keys = append(keys, widerKey{wider, widenPrefixAt})
		}
	}
	return keys
}

// find returns a binding that covers key. If there is none, it returns the key for a new binding, which may have extra wildcards.
func (s *feedBindings) find(key string) (*feedBinding, string) {
	if b := s.byKey[key]; b != nil {
		return b, key
	}
	for _, wider := range widerKeys(key) {
		if b := s.byKey[wider.key]; b != nil || s.covered[wider.key] >= wider.threshold {
			return b, wider.key
		}
	}
	return nil, key
}

func (s *feedBindings) len() int { return len(s.byKey) }

func (s *feedBindings) has(b *feedBinding) bool { return s.byKey[b.RoutingKey] == b }

func (s *feedBindings) add(b *feedBinding) {
	xmaps.Put(&s.byKey, b.RoutingKey, b)
	for _, wider := range widerKeys(b.RoutingKey) {
		xmaps.Add(&s.covered, wider.key, 1)
	}
}

func (s *feedBindings) remove(b *feedBinding) {
	delete(s.byKey, b.RoutingKey)
	for _, wider := range widerKeys(b.RoutingKey) {
		xmaps.Add(&s.covered, wider.key, -1)
	}
}
