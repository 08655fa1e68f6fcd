package node

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/janitor"
)

// startMQTT starts the MQTT front end. Call it before starting the MQTT listeners: components stop in reverse order, and the front end must
// outlive the listeners.
func (b *builder) startMQTT(p *parts, broker *core.Broker) (listener.Handler, error) {
	settings := validOr(b.cfg.Protocols.MQTTSettings, mqtt.DefaultConfig())
	server, err := mqtt.New(broker, mqtt.Cluster{Store: b.cluster.Meta.MQTT(), Flows: b.mqttFlows, TakeOver: b.roster.TakeOver, AwaitRouted: b.roster.AwaitRouted, CertName: b.cfg.Auth.CertLogin}, settings)
	if err != nil {
		return nil, err
	}
	b.frontEnds.mqtt.Store(server)
	p.start("MQTT", func(ctx context.Context) error {
		<-ctx.Done()
		server.Close()
		return nil
	})
	return server.Serve, nil
}

// yieldClientID handles another node's request to take over an MQTT client ID.
func (f *frontEnds) yieldClientID(ctx context.Context, vhost, clientID string, rank uint64) bool {
	server := f.mqtt.Load()
	return server == nil || server.Yield(ctx, vhost, clientID, rank)
}

// awaitRouted handles the request of another node that is about to replay retained messages.
func (f *frontEnds) awaitRouted(ctx context.Context, vhost string, filters []string) bool {
	server := f.mqtt.Load()
	return server == nil || server.AwaitRouted(ctx, vhost, filters)
}

func (b *builder) mqttConverter() convert.Converter {
	settings := &b.cfg.Protocols.MQTTSettings
	return convert.Converter{Exchange: settings.Exchange, Sparkplug: settings.Sparkplug}
}

// mqttJanitor returns the component that publishes MQTT Last Will messages. MQTT state is cluster-wide, so the janitor runs even on a node
// without MQTT clients.
func (b *builder) mqttJanitor(broker *core.Broker) *janitor.Janitor {
	store, publisher := b.cluster.Meta.MQTT(), janitor.Publisher{Broker: broker, Users: b.logins.Checker, Converter: b.mqttConverter()}
	return janitor.New(janitor.Config{Store: store, Leads: store.Leads, Publish: publisher.Publish, Logger: b.cfg.Logger})
}

func (b *builder) mqttManagement() management.MQTT {
	converter := b.mqttConverter()
	return management.MQTT{Store: b.cluster.Meta.MQTT(), Flows: b.mqttFlows, Exchange: converter.Exchange, RoutingKey: converter.RoutingKey}
}
