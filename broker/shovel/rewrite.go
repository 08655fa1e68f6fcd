package shovel

import (
	"encoding/binary"
	"math"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// property is one entry of dest-publish-properties, encoded as on the wire.
type property struct {
	flag  wire.PropertyFlags
	value []byte
}

// propertyNames lists the properties that dest-publish-properties can set, in wire order. Headers cannot be overridden.
var propertyNames = []string{
	"content_type", "content_encoding", "", "delivery_mode", "priority", "correlation_id", "reply_to",
	"expiration", "message_id", "timestamp", "type", "user_id", "app_id", "cluster_id",
}

func parseProperties(f *fields) (properties []property) {
	for i, name := range propertyNames {
		switch flag := wire.HasContentType >> i; flag {
		case wire.HasHeaders:
		case wire.HasDeliveryMode, wire.HasPriority:
			if n, ok := f.integer(name, math.MaxUint8); ok {
				properties = append(properties, property{flag, []byte{byte(n)}})
			}
		case wire.HasTimestamp:
			if n, ok := f.integer(name, 1<<53); ok {
				properties = append(properties, property{flag, binary.BigEndian.AppendUint64(nil, uint64(n))})
			}
		case wire.HasExpiration:
			value, given := f.take(name)
			ms, err := typed.IntegerIn(value, 0, math.MaxInt64)
			if given && err != nil {
				f.wrongType(name, "a number of milliseconds", value) // brokers reject messages with an invalid expiration
			} else if given {
				text := strconv.FormatInt(ms, 10)
				f.newSyntax = f.newSyntax || value != text
				properties = append(properties, property{flag, append([]byte{byte(len(text))}, text...)})
			}
		default:
			if s := f.shortString(name); s != nil {
				properties = append(properties, property{flag, append([]byte{byte(len(*s))}, *s...)})
			}
		}
	}
	f.rejectUnknown()
	return properties
}

// rewrite applies the definition's destination settings to a message. All other fields are preserved byte for byte.
func (a *attempt) rewrite(m *forward.Message) error {
	to := &a.destination
	if to.protocol == amqp10 {
		return a.rewrite10(m)
	}
	if m.AMQP10 {
		if err := a.convertTo091(m); err != nil {
			return err
		}
	}
	m.Properties = origin.WithoutAppendTime(m.Properties)
	if to.exchange != nil {
		m.Exchange = *to.exchange
	}
	if to.key != nil {
		m.RoutingKey = *to.key
	}
	if to.queue != nil {
		m.Exchange, m.RoutingKey = "", *to.queue
	}
	for _, p := range a.properties {
		m.Properties = forward.SetProperty(m.Properties, p.flag, p.value)
	}
	if !a.forwardHeaders && !a.timestampHeader {
		return nil
	}
	// The shovel's forwarding and timestamp headers are only informational, so forward the message even if adding them fails.
	if properties, err := a.withHeaders(m.Properties); err == nil {
		m.Properties = properties
	} else if !a.warnedOfHeaders {
		a.warnedOfHeaders = true
		a.handle.Logger().Warn("shovel cannot add its headers to a message; forwarding it without them", "error", err)
	}
	return nil
}

func (a *attempt) withHeaders(properties []byte) ([]byte, error) {
	pieces, err := wire.SplitProperties(properties)
	if err != nil {
		return nil, err
	}
	if err := a.addHeaders(&pieces); err != nil {
		return nil, err
	}
	if properties, err = pieces.Join(nil); err != nil {
		return nil, err
	}
	_, err = wire.ViewProperties(properties) // validate, because the x-shovelled array may now have too many entries
	return properties, err
}

func (a *attempt) addHeaders(p *wire.PropertyPieces) error {
	long := func(n int64) []byte { return binary.BigEndian.AppendUint64([]byte{'l'}, uint64(n)) }
	if a.destination.protocol == local {
		// RabbitMQ's local shovels add annotations, which AMQP 0-9-1 consumers see as headers. Add the same headers here.
		if a.forwardHeaders {
			for _, e := range a.hop()[:3] {
				p.SetHeader("x-opt-"+e.Key, e.Value)
			}
		}
		if a.timestampHeader {
			p.SetHeader("x-opt-shovelled-timestamp", long(time.Now().UnixMilli()))
		}
		return nil
	}
	if a.timestampHeader {
		p.SetHeader("x-shovelled-timestamp", long(time.Now().Unix()))
	}
	if a.forwardHeaders {
		return forward.PrependTable(p, "x-shovelled", a.hop())
	}
	return nil
}

// hop returns this shovel's entry in the header x-shovelled.
func (a *attempt) hop() (table []wire.Entry) {
	add := func(key string, value *string) {
		if value != nil {
			table = append(table, wire.Entry{Key: key, Value: wire.AppendLongstr(nil, *value)})
		}
	}
	add("shovelled-by", &a.clusterName)
	add("shovel-type", new("dynamic"))
	add("shovel-name", &a.key.Name)
	add("shovel-vhost", &a.key.VHost)
	add("src-uri", &a.sourceURI)
	add("dest-uri", &a.destinationURI)
	for _, e := range []*end{&a.source, &a.destination} {
		add(e.prefix+"-exchange", e.exchange)
		add(e.prefix+"-exchange-key", e.key)
		add(e.prefix+"-queue", e.queue)
	}
	return table
}
