package outbox

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xslices"
)

const maxRoutingKeyBytes = 255

// Firehose implements core.Firehose for a node. The set of traced virtual hosts is kept only in memory. A Firehose also feeds
// the tail queues, whether or not tracing is on.
type Firehose struct {
	buffer
	node             string
	maxPropertyBytes int
	wanted           atomic.Pointer[map[string]bool] // the traced virtual hosts whose trace exchange has bindings; nil if there are none
	tails            tails

	state    sync.Mutex
	traced   map[string]bool
	bindings map[string]int // the trace exchange's binding count, with an entry for each virtual host
}

// NewFirehose returns a Firehose that traces nothing yet.
func NewFirehose(node string, maxPropertyBytes int) *Firehose {
	f := &Firehose{
		buffer: buffer{wake: make(chan struct{}, 1)}, node: node, maxPropertyBytes: maxPropertyBytes,
		traced: make(map[string]bool), bindings: make(map[string]int),
	}
	f.tails.to, f.tails.added, f.tails.byQueue = &f.buffer, make(chan struct{}, 1), make(map[queue.ID]*tail)
	return f
}

// Run publishes the buffered messages in order until ctx ends.
func (f *Firehose) Run(ctx context.Context, to Target) error {
	var reporting sync.WaitGroup
	defer reporting.Wait()
	reporting.Go(func() { f.tails.reportProgress(ctx) })
	return f.buffer.Run(ctx, to)
}

// SetTracing enables or disables tracing for a virtual host. Deleting the virtual host also disables tracing.
func (f *Firehose) SetTracing(vhost string, on bool) {
	f.state.Lock()
	defer f.state.Unlock()
	delete(f.traced, vhost)
	if on {
		f.traced[vhost] = true
	}
	f.update()
}

// Tracing reports whether tracing of a virtual host is on.
func (f *Firehose) Tracing(vhost string) bool {
	f.state.Lock()
	defer f.state.Unlock()
	return f.traced[vhost]
}

// Changed updates the count of each trace exchange's bindings, and the set of tail queues. It must be called with every change to
// the definitions, in order.
func (f *Firehose) Changed(changes []topology.Change) {
	f.state.Lock()
	defer f.state.Unlock()
	f.tails.changed(changes)
	for i := range changes {
		switch c := &changes[i]; c.Kind {
		case topology.Reset:
			clear(f.bindings)
		case topology.VHostAdded:
			f.bindings[c.VHost] = 0
		case topology.VHostRemoved:
			delete(f.bindings, c.VHost)
			delete(f.traced, c.VHost)
		case topology.BindingAdded, topology.BindingRemoved:
			f.bindings[c.VHost] += bindingDelta(c, topology.TraceExchange)
		}
	}
	if len(changes) > 0 && changes[0].Kind == topology.Reset { // a snapshot does not report vhost deletions, so stop tracing vhosts that are gone
		maps.DeleteFunc(f.traced, func(vhost string, _ bool) bool {
			_, exists := f.bindings[vhost]
			return !exists
		})
	}
	f.update()
}

// update recomputes f.wanted, the set of traced virtual hosts whose trace exchange has bindings. The caller holds the f.state lock.
func (f *Firehose) update() {
	var wanted *map[string]bool
	for vhost := range f.traced {
		if f.bindings[vhost] == 0 {
			continue
		}
		if wanted == nil {
			wanted = &map[string]bool{}
		}
		(*wanted)[vhost] = true
	}
	f.wanted.Store(wanted)
}

// Wants implements core.Firehose.
func (f *Firehose) Wants(vhost string) bool { return f.traces(vhost) || len(f.tails.in(vhost)) > 0 }

func (f *Firehose) traces(vhost string) bool {
	wanted := f.wanted.Load()
	return wanted != nil && (*wanted)[vhost]
}

// Published implements core.Firehose.
func (f *Firehose) Published(by *core.Info, channel uint16, m *queue.Message, queues []string) {
	f.tails.published(by.VHost, m)
	f.trace("publish."+m.Exchange, by, channel, m, wire.Entry{Key: "routed_queues", Value: stringArray(queues)})
}

// Delivered implements core.Firehose.
func (f *Firehose) Delivered(to *core.Info, channel uint16, m *queue.Message, queue string, redelivered bool) {
	flag := uint64(0)
	if redelivered {
		flag = 1
	}
	f.trace("deliver."+queue, to, channel, m, wire.Entry{Key: "redelivered", Value: integer(flag)})
}

func (f *Firehose) trace(key string, c *core.Info, channel uint16, m *queue.Message, detail wire.Entry) {
	if m.Exchange == topology.TraceExchange || !f.traces(c.VHost) {
		return
	}
	f.add(c.VHost, m.PayloadSize()+len(detail.Value), func() (queue.Message, bool) {
		m := message.Converted(m)
		original, err := propertyTable(m.Properties)
		if err != nil {
			return queue.Message{}, false
		}
		cc, _, _ := message.Stored(m.Properties).RoutingKeys("CC") // ignore an invalid CC header, as routing did
		keys := slices.Concat([]string{m.RoutingKey}, cc, m.Blind)
		if len(m.RoutingKey) > maxRoutingKeyBytes { // the properties have the whole key, and a frame may have no room for more copies
			for i := range keys {
				keys[i] = wire.Shorten(keys[i])
			}
		}
		properties, err := wire.JoinTable(binary.BigEndian.AppendUint16(nil, uint16(wire.HasHeaders)), []wire.Entry{
			{Key: "exchange_name", Value: text(m.Exchange)},
			{Key: "routing_keys", Value: stringArray(keys)},
			{Key: "properties", Value: original},
			{Key: "node", Value: text(f.node)},
			{Key: "vhost", Value: text(c.VHost)},
			{Key: "connection", Value: text(c.Name)},
			{Key: "channel", Value: integer(uint64(channel))},
			{Key: "user", Value: text(c.User)},
			detail,
		})
		if err != nil || !deliverable(properties, f.maxPropertyBytes) {
			return queue.Message{}, false
		}
		return queue.Message{
			Exchange: topology.TraceExchange, RoutingKey: key[:min(len(key), maxRoutingKeyBytes)], Properties: properties, Body: bytes.Clone(m.Body),
		}, true
	})
}

var propertyNames = map[wire.PropertyFlags]string{
	wire.HasContentType: "content_type", wire.HasContentEncoding: "content_encoding", wire.HasHeaders: "headers",
	wire.HasDeliveryMode: "delivery_mode", wire.HasPriority: "priority", wire.HasCorrelationID: "correlation_id",
	wire.HasReplyTo: "reply_to", wire.HasExpiration: "expiration", wire.HasMessageID: "message_id", wire.HasTimestamp: "timestamp",
	wire.HasType: "type", wire.HasUserID: "user_id", wire.HasAppID: "app_id", wire.HasClusterID: "cluster_id",
}

// propertyTable encodes a message's properties as a field value. The headers are copied byte for byte.
func propertyTable(properties []byte) ([]byte, error) {
	var entries []wire.Entry
	for flag, value := range wire.PropertyValues(properties) {
		switch flag {
		case wire.HasHeaders:
			value = append([]byte{'F'}, value...)
		case wire.HasDeliveryMode, wire.HasPriority:
			value = integer(uint64(value[0]))
		case wire.HasTimestamp:
			value = integer(binary.BigEndian.Uint64(value))
		default:
			value = text(string(value))
		}
		entries = append(entries, wire.Entry{Key: propertyNames[flag], Value: value})
	}
	return wire.JoinTable([]byte{'F'}, entries)
}

func text(s string) []byte { return wire.AppendLongstr(nil, s) }

// integer encodes n as a field value. If n fits, it uses 32 bits, as RabbitMQ does.
func integer(n uint64) []byte {
	if n > math.MaxInt32 {
		return binary.BigEndian.AppendUint64([]byte{'l'}, n)
	}
	return binary.BigEndian.AppendUint32([]byte{'I'}, uint32(n))
}

func stringArray(items []string) []byte {
	values := xslices.Map(items, text)
	return wire.JoinArray(nil, values)
}
