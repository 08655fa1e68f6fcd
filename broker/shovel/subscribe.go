package shovel

import (
	"context"
	"maps"
	"strings"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/wire"
)

// newSubscription wraps a source and records whether its queue is a stream. The report argument is a Warren broker's statement of that
// fact, with the stream's identity. Without a report, the answer is known only if the broker does not support streams at all.
func newSubscription(source forward.Source, report string, hasStreams bool) subscription {
	o, reported := origin.Parse(report)
	return subscription{Source: source, origin: o, reported: reported || !hasStreams, isStream: o.Stream != ""}
}

func (a *attempt) subscribe091(conn *amqpclient.Conn, queue string) subscribe {
	return func(ctx context.Context, start any, prefetch int, noAck bool) (subscription, error) {
		name := a.consumerName
		arguments := wire.Table{}
		if p, probes := start.(probeStart); probes {
			start, name = p.start, ""
		} else {
			maps.Copy(arguments, a.consumerArguments)
		}
		if start != nil && conn.HasStreams() {
			arguments[streamOffset] = start
		}
		var tag string
		wanted := forward.Subscription{Queue: queue, ConsumerTag: name, Arguments: arguments}
		if name == "" {
			wanted.ServerTag = &tag // Warren reports a stream's identity in the tags that it generates
		}
		source, err := forward.FromQueue(conn, wanted)(ctx, prefetch, noAck)
		if err != nil {
			return subscription{}, err
		}
		s := newSubscription(source, tag, conn.HasStreams())
		if !s.reported {
			s.isStream = arguments[streamOffset] != nil // only streams accept this argument
		}
		return s, nil
	}
}

func (a *attempt) subscribe10(ctx context.Context, start any, prefetch int, noAck bool) (subscription, error) {
	if p, probes := start.(probeStart); probes {
		start = p.start
	} else if start == nil {
		start = a.consumerArguments[streamOffset]
	}
	var r *amqpclient.Receiver
	source, err := forward.FromReceiver(func(ctx context.Context, prefetch int, noAck bool) (_ *amqpclient.Receiver, err error) {
		r, err = dial(ctx, a, &a.source, &a.sourceURI, func(ctx context.Context, u amqpclient.URI, cfg amqpclient.Config) (*amqpclient.Receiver, error) {
			cfg.LinkName = a.consumerName
			return amqpclient.DialReceiverAt(ctx, u, cfg, *a.source.address, start, prefetch, noAck)
		})
		return r, err
	})(ctx, prefetch, noAck)
	if err != nil {
		return subscription{}, err
	}
	s := newSubscription(source, r.Property(origin.Property), r.HasStreams())
	s.isStream = s.isStream || r.IsRabbitMQStream()
	return s, nil
}

// HasTemporarySource reports whether the source queue exists only while the shovel is connected.
func (d *Definition) HasTemporarySource() bool {
	if a := d.source.address; a != nil {
		return strings.HasPrefix(*a, "/exchange/") || strings.HasPrefix(*a, "/topic/")
	}
	return d.source.exchange != nil
}
