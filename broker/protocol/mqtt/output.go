package mqtt

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/internal/xmaps"
)

// item is a packet that waits to be written.
type item struct {
	kind   packet.Type // packet type, or 0 if payload is an already encoded packet
	id     uint16
	reason packet.Reason // set for acknowledgements

	// The other fields are for PUBLISH. A negative acknowledgement also uses the properties field.
	qos         uint8
	dup, retain bool
	update      bool // the message was published with the retain flag, and is delivered live
	replayed    bool // the message comes from the retained store
	expires     bool
	expiry      uint32 // in seconds
	ids         subscriptionIDs
	topic       string
	properties  packet.Properties
	payload     []byte
	from        *source // consumer whose byte credit the message uses; if nil, the message counts toward the backlog
	cost        int64   // bytes charged to the source's credit or to the backlog
}

// itemBytes is the approximate memory of an item.
const itemBytes = 160

func publishItem(m *convert.Message, g grant, clock leader.TimeSource) item {
	it := item{
		kind: packet.PUBLISH, qos: g.qos, retain: g.retain, ids: g.ids, topic: m.Topic, properties: m.Properties, payload: m.Payload,
		update: m.Retain && m.Direct.Queue == 0,
		cost:   int64(itemBytes + len(m.Topic) + len(m.Properties) + len(m.Payload)),
	}
	if !m.ExpiresAt.IsZero() {
		it.expires, it.expiry = true, m.Remaining(clock.Now())
	}
	return it
}

// output encodes and writes a connection's packets. Any goroutine may send.
type output struct {
	socket.Writer[item]
	conn          *conn
	maxPacketSize int // the client's Maximum Packet Size
	maxAliases    int
	omitReasons   bool // the client wants no Reason String in acknowledgements

	// Used only by the writing goroutine.
	tally      stats.MQTTTally
	aliases    map[string]uint16
	topic      []byte
	properties packet.Properties
}

func (o *output) sendEncoded(encoded []byte) { o.Send(item{payload: encoded}, itemBytes+len(encoded)) }

func (o *output) sendAck(t packet.Type, id uint16, reason packet.Reason) {
	o.Send(item{kind: t, id: id, reason: reason}, itemBytes)
}

// sendRefusal sends a negative acknowledgement with a text that explains it.
func (o *output) sendRefusal(t packet.Type, id uint16, refusal *packet.Error) {
	it := item{kind: t, id: id, reason: refusal.Reason}
	if !o.omitReasons {
		it.properties = reasonString(refusal.Text, o.maxPacketSize)
	}
	o.Send(it, itemBytes+len(it.properties))
}

// appendProperties appends all properties of a PUBLISH packet but the topic alias.
func (it *item) appendProperties(dst packet.Properties) packet.Properties {
	dst = append(dst, it.properties...)
	if it.expires {
		dst = dst.AppendNumber(packet.MessageExpiry, it.expiry)
	}
	return it.ids.appendTo(dst)
}

// fits reports whether a PUBLISH packet is within the client's Maximum Packet Size.
func (o *output) fits(it *item) bool {
	const slack = 32 // upper bound for the fixed-size fields plus one subscription identifier
	if len(it.topic)+len(it.properties)+len(it.payload)+5*len(it.ids.more)+slack <= o.maxPacketSize {
		return true
	}
	p := packet.Publish{QoS: it.qos, Topic: []byte(it.topic), Properties: it.appendProperties(nil), Payload: it.payload}
	return p.Size(o.conn.version) <= o.maxPacketSize
}

// checkSize fails if a response would exceed the client's Maximum Packet Size. Call it before the request takes effect.
func (o *output) checkSize(response packet.Type, size int) error {
	if size > o.maxPacketSize {
		return packet.Errorf(packet.PacketTooLarge, "%v needs %d bytes, but the client's Maximum Packet Size is %d", response, size, o.maxPacketSize)
	}
	return nil
}

// Encode implements socket.Encoder.
func (o *output) Encode(out *socket.Output, it *item) {
	v, start := o.conn.version, len(out.B)
	switch it.kind {
	case 0:
		out.B = append(out.B, it.payload...)
		o.tally.Packet(len(it.payload))
	case packet.PUBLISH:
		o.topic = append(o.topic[:0], it.topic...)
		p := packet.Publish{Dup: it.dup, QoS: it.qos, Retain: it.retain, Topic: o.topic, ID: it.id, Payload: it.payload}
		if v == packet.V5 {
			p.Properties = it.appendProperties(o.properties[:0])
			o.addAlias(&p, it.topic)
			if cap(p.Properties) <= smallBuffer {
				o.properties = p.Properties
			}
		}
		out.B = p.AppendHead(out.B, v)
		o.tally.Packet(len(out.B) - start + len(it.payload))
		o.tally.Publish(len(it.payload))
		out.Body(it.payload)
		if cap(o.topic) > largeBuffer/8 {
			o.topic = nil
		}
	default:
		ack := packet.Ack{Type: it.kind, ID: it.id, Reason: it.reason, Properties: it.properties}
		out.B = ack.Append(out.B, v)
		o.tally.Packet(len(out.B) - start)
	}
}

// addAlias adds a topic alias to p. Aliases are assigned first come, first served. If the client already knows the alias, the topic is
// omitted.
func (o *output) addAlias(p *packet.Publish, topic string) {
	const aliasBytes, growth = 3, 5 // the alias property takes 3 bytes; the packet can grow by 5, since two length prefixes may each gain a byte
	// A long topic gets no alias, because the memory budget does not count this table.
	if o.maxAliases == 0 || len(topic) <= aliasBytes || len(topic) > topicfilter.MaxLength {
		return
	}
	alias, known := o.aliases[topic]
	switch {
	case p.Size(packet.V5)+growth > o.maxPacketSize, !known && len(o.aliases) == o.maxAliases:
		return
	case known:
		p.Topic = nil
	default:
		alias = uint16(len(o.aliases) + 1)
		xmaps.Put(&o.aliases, strings.Clone(topic), alias)
	}
	p.Properties = p.Properties.AppendNumber(packet.TopicAlias, uint32(alias))
}

// Written implements socket.Encoder. It counts the deliveries and releases their credit or backlog space.
func (o *output) Written(items []item) {
	o.tally.Flush(&o.conn.counts.Sent)
	for len(items) > 0 {
		from, replayed := items[0].from, items[0].replayed
		var messages, redelivered int
		var bytes int64
		for ; len(items) > 0 && items[0].from == from && items[0].replayed == replayed; items = items[1:] {
			if it := &items[0]; it.kind == packet.PUBLISH {
				messages, bytes = messages+1, bytes+it.cost
				if it.dup {
					redelivered++
				}
			}
		}
		if from != nil {
			from.subscriber.CountDeliveries(messages, redelivered)
			from.written(bytes)
		} else if messages > 0 {
			o.conn.core.Count(stats.MQTTQoS0, stats.DeliverNoAck, messages)
			if replayed {
				o.conn.box.replay.written(messages)
			} else {
				o.conn.box.written(messages, bytes)
			}
		}
	}
}

// Failed implements socket.Encoder.
func (o *output) Failed(err error) { o.conn.stop(fmt.Errorf("%w: %w", errSocket, err)) }
