package mqtt

import (
	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/mqttstate"
)

// checkTopic checks both the exchange permission and the topic permission for a topic or filter.
func (c *conn) checkTopic(a auth.Access, topic string) error {
	exchange := auth.Resource{VHost: c.key.VHost, Name: c.server.cfg.Exchange, Exchange: true}
	if err := c.client.CheckExchangeAccess(a, exchange.Name); err != nil {
		return err
	}
	return c.client.Identity().CheckTopicAccess(a, exchange, c.server.converter.RoutingKey(topic))
}

// checkSubscription checks read permission on a subscription's topics and the given permissions on its queue. If a QoS 0 subscription has
// no queue of its own, the check uses the name of the queue that RabbitMQ would create, so that the same permissions apply.
func (c *conn) checkSubscription(s *subscription, queueAccess ...auth.Access) error {
	name := qos0QueueName(c.key.ClientID)
	if s.share != "" {
		name = mqttstate.ShareQueueName(s.share, s.filter)
	} else if s.queued || s.options.QoS() > 0 {
		name = mqttstate.QueueName(c.key.ClientID)
	}
	for _, a := range queueAccess {
		if err := c.client.CheckQueueAccess(a, name); err != nil {
			return err
		}
	}
	return c.checkTopic(auth.Read, s.filter)
}

func (c *conn) checkQueues(a auth.Access, names []string) error {
	for _, name := range names {
		if err := c.client.CheckQueueAccess(a, name); err != nil {
			return err
		}
	}
	return nil
}

// checkPermissions reauthorizes the client's virtual host, will message and subscriptions.
func (c *conn) checkPermissions() error {
	c.dropRevokedWill()
	if err := c.client.Identity().VHostAccess(c.key.VHost); err != nil {
		return err
	}
	return c.checkSubscriptions()
}

func (c *conn) checkSubscriptions() error {
	for s := range c.box.subs.all() {
		if err := c.checkSubscription(s, auth.Read); err != nil {
			return err
		}
	}
	if q := c.box.queue; q != nil {
		return q.subscriber.CheckAccess()
	}
	return nil
}

// deny logs and counts a refused request. It is used when the connection stays open.
func (c *conn) deny(what string, err error) {
	c.client.CountRefusedRequest(coreError(err))
	c.logDenial(what, err)
}

// denyPublish is like deny, for a message.
func (c *conn) denyPublish(what string, err error) {
	c.client.CountRefusedPublish(coreError(err), 1)
	c.logDenial(what, err)
}

func (c *conn) logDenial(what string, err error) {
	c.server.denials.Log(c.client.Logger(), "MQTT "+what+" refused", "client_id", c.key.ClientID, "user", c.client.Info.User, "error", err)
}
