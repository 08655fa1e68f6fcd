package shovel

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

func parseEnd10(f *fields, prefix string) end {
	key := prefix + "-address"
	e := end{prefix: prefix, protocol: amqp10, uris: f.uris(prefix+"-uri", amqpclient.ParseURI10), address: typed[string](f, key, "binary")}
	if !f.has(key) {
		f.fail("Key %q not found in %s", key, f.name)
	} else if e.address != nil && *e.address == "" {
		f.fail("%s must not be empty", key)
	} else if e.address != nil && strings.Contains(*e.address, "://") && strings.Contains(*e.address, "@") {
		f.fail("%s must not contain credentials, because logs and the status show it; put them in %s-uri", key, prefix)
	}
	return e
}

// warnOfIgnoredKeys10 accepts obsolete AMQP 1.0 keys with a warning. RabbitMQ has ignored these keys since version 4.2.
func warnOfIgnoredKeys10(f *fields) {
	for _, key := range []string{"dest-properties", "dest-application-properties", "dest-message-annotations"} {
		if len(f.object(key)) > 0 {
			f.warn("%s has no effect, because a shovel does not change AMQP 1.0 messages (as in RabbitMQ 4.2)", key)
		}
	}
}

func (a *attempt) connectSender(ctx context.Context) (*amqpclient.Sender, error) {
	return dial(ctx, a, &a.destination, &a.destinationURI, func(ctx context.Context, u amqpclient.URI, cfg amqpclient.Config) (*amqpclient.Sender, error) {
		return amqpclient.DialSender(ctx, u, cfg, *a.destination.address)
	})
}

// rewrite10 prepares an AMQP 0-9-1 or 1.0 message for an AMQP 1.0 destination. For AMQP 1.0 input, it preserves the bare message and the
// footer byte for byte. It removes fields specific to the delivery from the source.
func (a *attempt) rewrite10(m *forward.Message) error {
	payload := m.Body
	if !m.AMQP10 {
		stored := queue.Message{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}
		head, body, footer := format10.AppendDelivery(nil, &stored, format10.Delivery{Forward: true})
		payload = slices.Concat(head, body, footer)
	}
	s, err := wire10.ScanMessage(payload)
	if err != nil {
		return err
	}
	var head []byte
	if s.Header != nil {
		header, err := wire10.ParseHeader(s.Header)
		if err != nil {
			return err
		}
		header.FirstAcquirer, header.DeliveryCount = false, 0
		head = header.Append(nil)
	}
	head = appendAnnotations(head, s.MessageAnnotations, a.annotations())
	m.Properties, m.Body, m.AMQP10 = nil, slices.Concat(head, s.Bare, s.Footer), true
	return nil
}

// annotations returns the message annotations that the shovel is configured to add.
func (a *attempt) annotations() (added wire10.Map) {
	add := func(key wire10.Symbol, value any) { added = append(added, wire10.Entry{Key: key, Value: value}) }
	if a.forwardHeaders {
		add("x-opt-shovelled-by", a.clusterName)
		add("x-opt-shovel-type", "dynamic")
		add("x-opt-shovel-name", a.key.Name)
	}
	if a.timestampHeader {
		add("x-opt-shovelled-timestamp", time.Now().UnixMilli())
	}
	return added
}

// appendAnnotations appends a message-annotations section to dst, omitting the source queue's delivery counts. An entry in "added" replaces
// an existing entry with the same key.
func appendAnnotations(dst, section []byte, added wire10.Map) []byte {
	var merged wire10.Map
	for entries := wire10.SectionValue(section).Map(); entries.Len() > 0; {
		key, value, _ := entries.Next()
		name, _ := key.Text()
		if _, replaced := added.Get(string(name)); !replaced && string(name) != "x-delivery-count" && string(name) != "x-acquired-count" {
			merged = append(merged, wire10.Entry{Key: key, Value: value})
		}
	}
	merged = append(merged, added...)
	if len(merged) == 0 {
		return dst
	}
	return wire10.AppendValue(wire10.AppendDescriptor(dst, wire10.CodeMessageAnnotations), merged)
}

// convertTo091 converts an AMQP 1.0 message to AMQP 0-9-1. The exchange and routing key come from annotations added by RabbitMQ or Warren.
// If the annotations are missing, the subject becomes the routing key.
func (a *attempt) convertTo091(m *forward.Message) error {
	s, err := wire10.ScanMessage(m.Body)
	if err != nil {
		return err
	}
	var in format10.Incoming
	var stored queue.Message
	if err := in.Read(m.Body, &stored); err != nil {
		return err
	}
	annotation := func(key string) ([]byte, bool) {
		value, _ := wire10.SectionValue(s.MessageAnnotations).Lookup(key)
		return value.Text()
	}
	exchange, hasExchange := annotation("x-exchange")
	key, hasKey := annotation("x-routing-key")
	if !hasKey {
		key = in.Subject
	}
	switch to := &a.destination; {
	case to.queue != nil:
	case to.exchange == nil && (!hasExchange || len(exchange) > math.MaxUint8):
		return errors.New("it names no valid exchange; set dest-exchange or dest-queue")
	case to.key == nil && len(key) > math.MaxUint8:
		return errors.New("its routing key is longer than 255 bytes; set dest-exchange-key or dest-queue")
	}
	format10.To091(&stored, format10.DefaultPropertyBytes)
	*m = forward.Message{Tag: m.Tag, Exchange: string(exchange), RoutingKey: string(key), Properties: stored.Properties, Body: stored.Body}
	return nil
}
