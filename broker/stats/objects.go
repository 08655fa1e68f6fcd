package stats

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/internal/xmaps"
)

// registry maps object names to counters, and creates the counters on first use. The registry's size is bounded because Forget removes the
// counters of deleted objects.
type registry[K comparable, V any] struct {
	mu sync.RWMutex
	of map[K]*V
}

// Of returns an object's counters, creating them if necessary. The caller may keep them while the object exists.
func (r *registry[K, V]) Of(name K) *V {
	r.mu.RLock()
	v := r.of[name]
	r.mu.RUnlock()
	if v != nil {
		return v
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return xmaps.GetOrNew(&r.of, name)
}

// Find returns the counters of an object, or nil if it has none.
func (r *registry[K, V]) Find(name K) *V {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.of[name]
}

// Forget drops the counters of a deleted object.
func (r *registry[K, V]) Forget(name K) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.of, name)
}

// All calls f for every object, in no particular order. f must not call the registry.
func (r *registry[K, V]) All(f func(name K, v *V)) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for name, v := range r.of {
		f(name, v)
	}
}

// VHost counts a virtual host's client and queue activity on this node.
type VHost struct {
	Messages
	Traffic Connection
	Disk    Disk
	MQTT    MQTT

	History History // uses VHostSchema
	Lengths History // total lengths of the queues led by this node; uses LengthSchema, followed by the backlog
	Growth  History // like Lengths, but shifted so that a leader change is no change; only for rates
}

// VHostSchema lists the sampled metrics of a virtual host: message_stats, then client traffic.
var VHostSchema = slices.Concat(MessageSchema, ConnectionSchema)

// Row returns the current values in VHostSchema order.
func (v *VHost) Row() []uint64 { return append(v.Messages.Row(), v.Traffic.Row()...) }

// Disk counts the messages read from disk and written to disk. A queue contributes only while this node leads it.
type Disk struct {
	Reads, Writes atomic.Uint64
	History       History // uses DiskSchema
}

// DiskSchema lists the disk fields of a virtual host's message_stats. These fields measure queue activity, not client activity.
var DiskSchema = Schema{{Name: "disk_reads", Family: Rates}, {Name: "disk_writes", Family: Rates}}

// Row returns the current values in DiskSchema order.
func (d *Disk) Row() []uint64 { return []uint64{d.Reads.Load(), d.Writes.Load()} }

// VHosts holds counters for each virtual host that has had clients or messages.
type VHosts struct{ registry[string, VHost] }

// Exchange counts an exchange's messages on this node.
type Exchange struct {
	In  atomic.Uint64 // published to the exchange
	Out atomic.Uint64 // routed messages, counted once per destination queue

	History History // uses ExchangeSchema
}

// ExchangeSchema lists the sampled metrics of an exchange.
var ExchangeSchema = Schema{{Name: "publish_in", Family: Rates}, {Name: "publish_out", Family: Rates}}

// Row returns the current values in ExchangeSchema order.
func (x *Exchange) Row() []uint64 { return []uint64{x.In.Load(), x.Out.Load()} }

// ExchangeName identifies an exchange.
type ExchangeName struct{ VHost, Name string }

// Exchanges holds counters for each exchange that has received a publish.
type Exchanges struct {
	registry[ExchangeName, Exchange]
}

// Each calls f for every exchange that has received a publish, in no particular order.
func (x *Exchanges) Each(f func(name ExchangeName, in, out uint64)) {
	x.All(func(name ExchangeName, e *Exchange) { f(name, e.In.Load(), e.Out.Load()) })
}

// Connection counts the traffic on a client's socket. The numbers of reads and writes stand in for RabbitMQ's packet counts.
type Connection struct {
	ReceivedBytes, Reads atomic.Uint64
	SentBytes, Writes    atomic.Uint64
}

// Received counts a read.
func (c *Connection) Received(bytes int) {
	c.ReceivedBytes.Add(uint64(bytes))
	c.Reads.Add(1)
}

// Sent counts a write.
func (c *Connection) Sent(bytes int) {
	c.SentBytes.Add(uint64(bytes))
	c.Writes.Add(1)
}

// ConnectionSchema lists the sampled metrics of a connection.
var ConnectionSchema = Schema{{Name: "recv_oct", Family: Data}, {Name: "send_oct", Family: Data}}

// Row returns the current values in ConnectionSchema order.
func (c *Connection) Row() []uint64 { return []uint64{c.ReceivedBytes.Load(), c.SentBytes.Load()} }
