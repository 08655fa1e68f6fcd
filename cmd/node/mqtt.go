package node

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/janitor"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node/internal/retained"
)

// startMQTT starts the MQTT front end. Call it before starting the MQTT listeners: components stop in reverse order, and the front end must
// outlive the listeners.
func (b *builder) startMQTT(p *parts, broker *core.Broker) (listener.Handler, error) {
	settings := validOr(b.cfg.Protocols.MQTTSettings, mqtt.DefaultConfig())
	server, err := mqtt.New(broker, mqtt.Cluster{
		Store: b.retained, Retained: b.retained, Flows: b.mqttFlows, CheckOpen: b.retained.CheckOpen,
		TakeOver: b.roster.TakeOver, AwaitRouted: b.roster.AwaitRouted, CertName: b.cfg.Auth.CertLogin, Version: b.cfg.Version,
	}, settings)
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
func (f *frontEnds) awaitRouted(ctx context.Context, vhost string, filters []string, minAge time.Duration) bool {
	server := f.mqtt.Load()
	return server == nil || server.AwaitRouted(ctx, vhost, filters, minAge)
}

func (b *builder) mqttConverter() convert.Converter {
	settings := &b.cfg.Protocols.MQTTSettings
	return convert.Converter{Exchange: settings.Exchange, Sparkplug: settings.Sparkplug}
}

// mqttJanitor returns the component that publishes MQTT Last Will messages. MQTT state is cluster-wide, so the janitor runs even on a node
// without MQTT clients.
func (b *builder) mqttJanitor(broker *core.Broker) *janitor.Janitor {
	store, publisher := b.cluster.Meta.MQTT(), janitor.Publisher{Broker: broker, Users: b.logins.Checker, Converter: b.mqttConverter()}
	publish := func(ctx context.Context, vhost string, wills []janitor.Will, outcomes confirm.Listener) {
		b.awaitRetainedWills(ctx, wills)
		publisher.Publish(ctx, vhost, wills, outcomes)
	}
	leads := func() bool { return store.Leads() && !b.gate.Closed() }
	return janitor.New(janitor.Config{Store: store, Leads: leads, Publish: publish, Logger: b.cfg.Logger})
}

func (b *builder) mqttManagement() management.MQTT {
	converter := b.mqttConverter()
	return management.MQTT{Store: b.retained, Flows: b.mqttFlows, Exchange: converter.Exchange, RoutingKey: converter.RoutingKey}
}

// retainedWillTimeout limits the delay in publishing wills when the queue group that stores retained messages is unavailable.
const retainedWillTimeout = time.Second

// awaitRetainedWills waits until retained wills are stored, before they are published. Otherwise a client on a node that lags behind the
// meta group could receive a will and update its topic, and the will would then overwrite that update.
func (b *builder) awaitRetainedWills(ctx context.Context, wills []janitor.Will) {
	if !slices.ContainsFunc(wills, func(w janitor.Will) bool { return w.Will.Retain }) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, retainedWillTimeout)
	defer cancel()
	err := b.retained.Flush(ctx)
	if err != nil {
		b.cfg.Logger.Debug("publishing MQTT wills now; they are retained when their queue group is available", "error", err)
	}
}

func (b *builder) newRetainedStore() *retained.Store {
	return retained.New(retained.Config{
		Self: mqttstate.Process(b.cluster.Self), Meta: b.cluster.Meta, Edge: b.edge, Engines: b.cluster.Engines,
		Replica: func(id uint64) (*group.Group, bool) { return b.cluster.Host.Group(id) }, // A closure, because Host is created after the store.
		Memory:  b.memory.Budget, Now: b.clock.Now, ClockReady: b.clock.Ready(), Logger: b.cfg.Logger,
	}, b.server)
}
