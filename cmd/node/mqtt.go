package node

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
)

// startMQTT creates the MQTT front end. It must be started before its listeners, so that it stops after them.
func (n *Node) startMQTT(p *parts, broker *core.Broker) (listener.Handler, error) {
	settings := validOr(n.cfg.Protocols.MQTTSettings, mqtt.DefaultConfig())
	server, err := mqtt.New(broker, mqtt.Cluster{Store: n.meta.MQTT(), TakeOver: n.roster.TakeOver, CertName: n.cfg.Auth.CertLogin}, settings)
	if err != nil {
		return nil, err
	}
	n.mqtt.Store(server)
	p.start("MQTT", func(ctx context.Context) error {
		<-ctx.Done()
		server.Close()
		return nil
	})
	return server.Serve, nil
}

// yieldClientID serves another node's takeover of an MQTT client ID.
func (n *Node) yieldClientID(ctx context.Context, vhost, clientID string, rank uint64) bool {
	server := n.mqtt.Load()
	return server == nil || server.Yield(ctx, vhost, clientID, rank)
}
