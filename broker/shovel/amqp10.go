package shovel

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func parseEnd10(f *fields, prefix string) end {
	key := prefix + "-address"
	e := end{prefix: prefix, protocol: amqp10, uris: f.uris(prefix+"-uri", amqpclient.ParseURI10), address: f.text(key)}
	if !f.has(key) {
		f.fail("Key %q not found in %s", key, f.name)
	} else if e.address != nil && *e.address == "" {
		f.fail("%s must not be empty", key)
	} else if e.address != nil && strings.Contains(*e.address, "://") && strings.Contains(*e.address, "@") {
		f.fail("%s must not contain credentials, because logs and the status show it; put them in %s-uri", key, prefix)
	}
	if predeclared := f.boolean(prefix + "-predeclared"); predeclared != nil {
		f.newSyntax = true
		if !*predeclared {
			f.warn("%s-predeclared is false, but an amqp10 end declares no queue; make sure that the queue exists", prefix)
		}
	}
	return e
}

func checkConsumerArguments10(f *fields, arguments wire.Table) {
	f.newSyntax = f.newSyntax || f.has("src-consumer-args")
	for _, name := range slices.Sorted(maps.Keys(arguments)) {
		if name != streamOffset {
			f.fail("src-consumer-args cannot set %s, because an amqp10 source takes only %s", show(name), streamOffset)
		}
	}
}

func (a *attempt) connectSender(ctx context.Context) (*amqpclient.Sender, error) {
	return dial(ctx, a, &a.destination, &a.destinationURI, func(ctx context.Context, u amqpclient.URI, cfg amqpclient.Config) (*amqpclient.Sender, error) {
		return amqpclient.DialSender(ctx, u, cfg, *a.destination.address)
	})
}

// rewrite10 prepares an AMQP 0-9-1 or 1.0 message for an AMQP 1.0 destination. For AMQP 1.0 input, it preserves the footer and, without
// overrides, the bare message byte for byte. It removes fields specific to the delivery from the source.
// After an override, a signature in the footer does not match the message.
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
	bare, err := a.overrides.bareMessage(&s)
	if err != nil {
		return err
	}
	head = appendMerged(head, wire10.CodeMessageAnnotations, s.MessageAnnotations, a.annotations(), "x-delivery-count", "x-acquired-count", origin.AppendTime)
	m.Properties, m.Body, m.AMQP10 = nil, slices.Concat(head, bare, s.Footer), true
	return nil
}

// annotations returns the message annotations that the shovel is configured to add.
func (a *attempt) annotations() (added wire10.Map) {
	added = slices.Clip(a.overrides.annotations)
	add := func(key wire10.Symbol, value any) {
		if _, overridden := a.overrides.annotations.Get(string(key)); !overridden {
			added = append(added, wire10.Entry{Key: key, Value: value})
		}
	}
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
	if full, _ := annotation(wire.FullKeyHeader); len(full) > 0 && string(full) == string(key) {
		key = []byte(wire.Shorten(string(key))) // the header stays, so a Warren destination restores the whole key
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
