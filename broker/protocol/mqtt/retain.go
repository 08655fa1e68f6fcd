package mqtt

import (
	"bytes"
	"context"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

// storeRetained stores the messages that have the retain flag. If a message exceeds a limit, its topic is left without a
// retained message, because the old one is no longer current.
func (c *conn) storeRetained(ctx context.Context, messages []staged) error {
	var retained []*staged
	var values []mqttstate.Message
	for i := range messages {
		if m := &messages[i]; m.Retain && !m.resent {
			value := m.State(c.server.node.Clock.Now())
			value.Payload, value.Properties = bytes.Clone(m.Payload), bytes.Clone(m.Properties)
			retained, values = append(retained, m), append(values, value)
		}
	}
	outcomes, err := c.retainAll(ctx, values)
	if err != nil {
		return err
	}
	if _, err := c.retainAll(ctx, c.removalsAfter(values, outcomes)); err != nil {
		return err
	}
	for i, o := range outcomes {
		if o.Err != nil {
			c.refuseRetained(retained[i], o.Err)
		}
	}
	return nil
}

// retainAll stores messages in order, and waits for their outcomes. An outcome's only possible error is an exceeded limit,
// because any other failure is returned as the error of the call.
func (c *conn) retainAll(ctx context.Context, values []mqttstate.Message) ([]mqttstate.Outcome, error) {
	if len(values) == 0 {
		return nil, nil
	}
	outcomes, failures := make([]mqttstate.Outcome, len(values)), make(chan error, len(values))
	for i, value := range values {
		retain := mqttstate.Retain{VHost: c.key.VHost, Message: value}
		// With a generation, the store rejects this message if it arrives after the connection has lost its session. A late message could
		// otherwise overwrite this connection's retained will, or a message from the session's next connection.
		if c.session.durable || (c.settings.willRetained && value.Topic == c.settings.willTopic) {
			retain.Generation = c.session.generation
		}
		c.server.cluster.Store.Submit(retain, func(r mqttstate.Result, err error) {
			outcomes[i] = mqttstate.Outcome{Result: r, Err: err}
			if err != nil && reasonOf(err) == packet.QuotaExceeded {
				err = nil
			}
			failures <- err
		})
	}
	if err := awaitAll(ctx, failures, len(values)); err != nil {
		return nil, err
	}
	return outcomes, nil
}

// removalsAfter returns empty messages that delete outdated retained values. A value is outdated if its topic's last update was refused
// without clearing the topic.
func (c *conn) removalsAfter(values []mqttstate.Message, outcomes []mqttstate.Outcome) (removals []mqttstate.Message) {
	outdated := make(map[string]bool)
	for i, o := range outcomes {
		if o.Err != nil && !o.Result.Cleared {
			outdated[values[i].Topic] = true
		} else {
			delete(outdated, values[i].Topic)
		}
	}
	for topic := range outdated {
		removals = append(removals, mqttstate.Message{Topic: topic, ClientID: c.key.ClientID})
	}
	return removals
}

// refuseRetained reports that a retained message exceeds a limit. Only an MQTT 5.0 acknowledgement can carry the refusal. With QoS 0 or an
// older protocol, the message is published without being retained. Closing the connection instead would make the client resend it forever.
func (c *conn) refuseRetained(m *staged, err error) {
	c.denyPublish("retained message", err)
	if m.QoS > 0 && c.version == packet.V5 {
		m.refused = true
		c.acks.Confirmed([]uint64{m.tag}, packet.Errorf(packet.QuotaExceeded, "%v", err))
	}
}
