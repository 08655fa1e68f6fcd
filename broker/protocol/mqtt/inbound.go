package mqtt

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/digest"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// publisher holds the state that a connection reuses between PUBLISH packets.
type publisher struct {
	clock       leader.TimeSource
	encoder     convert.Encoder
	publication core.Publication
	stamp       queue.Stamp
	topic       string
	aliases     map[uint16]string
	aliasBytes  int // total length of the topics in aliases
	aliasMemory core.TableMemory
	properties  packet.Properties // buffer for the properties of all packets from one socket read
}

// incoming is a message from the client. Its slices are valid until the next read from the socket.
type incoming struct {
	convert.Message
	at time.Time // arrival time; set only if the message has an expiry
	receipt
	unrouted *unroutedUpdate // set for a retained message, from before it is stored until it is published
}

func (c *conn) handlePublish(ctx context.Context, flags uint8, body []byte) error {
	var p packet.Publish
	if err := p.Parse(c.version, flags, body); err != nil {
		return err
	}
	c.in.tally.Publish(len(p.Payload))
	if c.publisher == nil {
		c.publisher = &publisher{clock: c.server.node.Clock, encoder: convert.Encoder{Converter: c.server.converter}}
	}
	in := incoming{Message: convert.Message{QoS: p.QoS, Retain: p.Retain, Payload: p.Payload, ClientID: c.key.ClientID}}
	err := c.publisher.read(&p, &in, c.server.cfg.TopicAliasMaximum)
	if err != nil {
		return err
	}
	if err := c.publisher.aliasMemory.Grow(c.client, c.publisher.aliasBytes); err != nil {
		return packet.Errorf(packet.QuotaExceeded, "cannot store the Topic Alias: %v", err)
	}
	if p.QoS == 2 && (c.batch.hasPubrel(p.ID) || c.committing.hasPubrel(p.ID)) { // the client reused the packet ID before PUBCOMP, so finish the old handshake first
		if err := c.commit(ctx); err != nil {
			return err
		}
	}
	var sum digest.Sum
	if p.QoS == 2 && c.flows.storesDigests {
		sum = digest.Of(in.Topic, in.Payload)
	}
	if p.QoS > 0 {
		if in.receipt, err = c.acks.expect(p.QoS, p.ID, p.Dup, sum); err != nil || in.forwarded {
			return err
		}
	}
	if isSys(in.Topic) {
		c.refuseSys(&in)
		return nil
	}
	if p.Retain || (p.QoS == 2 && c.session.durable) || c.batch.hasMessages() || c.committing.hasMessages() {
		return c.stage(ctx, &in)
	}
	return c.publish(ctx, &in, nil)
}

// read copies the topic and properties of p to the incoming message, and resolves any topic alias.
func (pub *publisher) read(p *packet.Publish, in *incoming, maxAlias int) error {
	if len(p.Topic) > 0 {
		if string(p.Topic) != pub.topic {
			pub.topic = string(p.Topic)
		}
		in.Topic = pub.topic
	}
	if len(p.Properties) == 0 {
		return nil
	}
	for property := range p.Properties.All() {
		switch property.ID {
		case packet.SubscriptionIdentifier:
			return packet.Errorf(packet.ProtocolError, "a client must not publish with a Subscription Identifier")
		case packet.MessageExpiry:
			in.at = pub.clock.Now()
			in.ExpiresAt = in.at.Add(time.Duration(property.Number) * time.Second)
		case packet.TopicAlias:
			if err := pub.applyAlias(uint16(property.Number), in, maxAlias); err != nil {
				return err
			}
		}
	}
	start := len(pub.properties)
	pub.properties = convert.Forwarded(pub.properties, p.Properties)
	in.Properties = pub.properties[start:]
	return nil
}

func (pub *publisher) applyAlias(alias uint16, in *incoming, limit int) error {
	switch {
	case int(alias) > limit:
		return packet.Errorf(packet.TopicAliasInvalid, "Topic Alias %d exceeds the Topic Alias Maximum of %d", alias, limit)
	case in.Topic == "":
		in.Topic = pub.aliases[alias]
		if in.Topic == "" {
			return packet.Errorf(packet.ProtocolError, "Topic Alias %d was not defined on this connection", alias)
		}
	default:
		pub.aliasBytes += len(in.Topic) - len(pub.aliases[alias])
		xmaps.Put(&pub.aliases, alias, in.Topic)
	}
	return nil
}

// release drops the references to the packets from the last socket read.
func (pub *publisher) release() {
	if pub == nil {
		return
	}
	pub.encoder.Release()
	pub.publication = core.Publication{}
	if len(pub.topic) > largeBuffer/8 {
		pub.topic = ""
	}
	pub.properties = pub.properties[:0]
	if cap(pub.properties) > largeBuffer/8 {
		pub.properties = nil
	}
}

// route validates a message, finds its queues and waits for resource alarms to clear. It stores the result in c.publisher.publication. step
// is core.Session.Route, or core.Session.Check to avoid charging quotas for a message that will be routed again.
func (c *conn) route(ctx context.Context, in *incoming, step func(*core.Session, context.Context, *core.Publication) error) error {
	stored, err := c.publisher.encoder.Encode(&in.Message, in.at)
	if err == nil {
		err = c.server.checkLength(stored.RoutingKey, packet.TopicNameInvalid)
	}
	if err != nil {
		return err
	}
	p := &c.publisher.publication
	p.Message, p.AliasKeys, p.Reliable, p.Broadcast = *stored, stored.Blind, in.QoS > 0, true
	if p.View, err = message.Parse(stored.Properties); err != nil {
		return err
	}
	err = step(c.core, ctx, p)
	p.Message.Blind = stored.Blind // store the BCC keys with the message, because dead-lettering routes with them again
	return err
}

// publish sends a message to its queues. The client receives an acknowledgement after the queues confirm the message.
func (c *conn) publish(ctx context.Context, in *incoming, stamp *queue.Stamp) error {
	if err := c.route(ctx, in, (*core.Session).Route); err != nil {
		return c.reject(in, err)
	}
	p := &c.publisher.publication
	p.Message.Stamp = stamp
	if in.QoS > 0 && p.Route.Unroutable() {
		c.acks.markUnroutable(in.tag)
	}
	p.Finished = nil
	if in.unrouted != nil {
		p.Finished = in.unrouted.finish
	}
	if err := c.core.Publish(ctx, p, in.tag); err != nil {
		return err
	}
	in.unrouted = nil
	return nil
}

// reject handles a routing failure. It returns the error if the connection must close.
func (c *conn) reject(in *incoming, err error) error {
	if c.server.cfg.DisconnectOnUnauthorized || !denied(err) {
		c.client.CountRefusedPublish(coreError(err), 1)
		c.closeCounted.Store(true)
		return err
	}
	c.denyPublish("publish", err)
	if in.QoS > 0 {
		c.acks.Confirmed([]uint64{in.tag}, err)
	}
	return nil
}

func (c *conn) handlePubrel(ctx context.Context, id uint16) error {
	if c.acks.isStaged(id) { // the client sent PUBREL without waiting for PUBREC, so publish the message first
		if err := c.commit(ctx); err != nil {
			return err
		}
	}
	if !c.session.durable {
		return c.acks.release(id)
	}
	b := c.openBatch()
	b.update.Forget = append(b.update.Forget, id)
	return nil
}
