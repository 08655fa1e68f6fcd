package node

import (
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/janitor"
)

// The MQTT state belongs to the cluster, so the parts in this file run even on a node that serves no MQTT clients.

// MQTTState returns the node's access to the replicated MQTT state. test/sim uses it.
func (n *Node) MQTTState() mqttstate.Store { return n.meta.MQTT() }

func (n *Node) mqttConverter() convert.Converter {
	settings := &n.cfg.Protocols.MQTTSettings
	return convert.Converter{Exchange: settings.Exchange, Sparkplug: settings.Sparkplug}
}

func (n *Node) mqttJanitor(broker *core.Broker) *janitor.Janitor {
	store, publisher := n.meta.MQTT(), janitor.Publisher{Broker: broker, Users: n.checker, Converter: n.mqttConverter()}
	return janitor.New(janitor.Config{Store: store, Leads: store.Leads, Publish: publisher.Publish, Logger: n.logger})
}

func (n *Node) mqttManagement() management.MQTT {
	converter := n.mqttConverter()
	return management.MQTT{Store: n.meta.MQTT(), Exchange: converter.Exchange, RoutingKey: converter.RoutingKey}
}

func (n *Node) addMQTTStateMetrics(f *metrics.Families) {
	var s mqttstate.Stats
	n.meta.MQTT().Read(func(state *mqttstate.State) { s = state.Stats() })
	limits := n.meta.MQTT().Limits()
	f.Gauge("warren_mqtt_sessions", "MQTT sessions in the cluster that are persistent, or have a will or a shared subscription.", float64(s.Sessions))
	f.Gauge("warren_mqtt_sessions_disconnected", "Persistent MQTT sessions in the cluster whose client is not connected.", float64(s.Sessions-s.Connected))
	f.Gauge("warren_mqtt_shared_subscriptions", "Shared MQTT subscriptions in the cluster.", float64(s.Shares))
	f.Gauge("warren_mqtt_pending_wills", "MQTT wills in the cluster that are due and not yet published.", float64(s.PendingWills))
	f.Gauge("warren_mqtt_retained_messages", "Retained MQTT messages in the cluster.", float64(s.RetainedMessages))
	f.Gauge("warren_mqtt_retained_messages_limit", "Limit on the number of retained MQTT messages.", float64(limits.RetainedMessages))
	f.Gauge("warren_mqtt_retained_bytes", "Total size of the retained MQTT messages in the cluster.", float64(s.RetainedBytes))
	f.Gauge("warren_mqtt_retained_limit_bytes", "Limit on the total size of retained MQTT messages.", float64(limits.RetainedBytes))
}
