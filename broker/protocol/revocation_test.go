package protocol_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

var subscriptions = map[string]struct {
	subscribe  subscriber
	exchange   string // "" stands for amq.topic
	durable    bool
	ownBinding bool // the client has bound the queue itself, so it depends only on the queue
	noRefresh  bool // the protocol cannot refresh a token
}{
	"AMQP 0-9-1":          {subscribe: amqp091Subscriber, durable: true, ownBinding: true},
	"AMQP 1.0 /topic":     {subscribe: addressSubscriber("/topic/")},
	"AMQP 1.0 /exchange":  {subscribe: addressSubscriber("/exchange/amq.topic/")},
	"JMS":                 {subscribe: jmsSubscriber(false)},
	"JMS durable":         {subscribe: jmsSubscriber(true), durable: true},
	"JMS shared":          {subscribe: jmsSubscriber(false, "shared")},
	"JMS shared durable":  {subscribe: jmsSubscriber(true, "shared"), durable: true},
	"STOMP /topic":        {subscribe: stompSubscriber("/topic/"), noRefresh: true},
	"STOMP /exchange":     {subscribe: stompSubscriber("/exchange/amq.topic/"), noRefresh: true},
	"STOMP firehose":      {subscribe: stompSubscriber("/exchange/" + topology.TraceExchange + "/"), exchange: topology.TraceExchange, noRefresh: true},
	"STOMP durable":       {subscribe: stompSubscriber("/topic/", "durable:true", "auto-delete:false"), durable: true, noRefresh: true},
	"MQTT QoS 0":          {subscribe: mqttSubscriber(mc.Clean("c"), "", 0)},
	"MQTT QoS 1":          {subscribe: mqttSubscriber(mc.Clean("c"), "", 1)},
	"MQTT durable":        {subscribe: mqttSubscriber(mc.Persistent("c"), "", 1), durable: true},
	"MQTT shared durable": {subscribe: mqttSubscriber(mc.Persistent("c"), "$share/g/", 1), durable: true},
	"XMPP":                {subscribe: xmppSubscriber, durable: true, noRefresh: true},
}

var revocations = map[string]struct {
	apply                func(*account)
	binding, anyConsumer bool // which subscriptions must end
}{
	"topic permission":     {apply: func(a *account) { a.readTopic = "^news$" }, binding: true},
	"read on the exchange": {apply: func(a *account) { a.read = `^(?!amq\.(topic|rabbitmq))` }, binding: true},
	"read on the queue":    {apply: func(a *account) { a.read = `^amq\.(topic|rabbitmq)` }, anyConsumer: true},
	"virtual host":         {apply: func(a *account) { a.noVHost = true }, anyConsumer: true},
	"user":                 {apply: func(a *account) { a.deleted, a.noVHost = true, true }, anyConsumer: true},
	"unrelated":            {apply: func(a *account) { a.read, a.readTopic = "^(?!other)", "^payroll$" }},
}

func TestRevokedPermissionEndsTheSubscriptionsThatDependOnIt(t *testing.T) {
	for kind, s := range subscriptions {
		exchange := s.exchange
		if exchange == "" {
			exchange = "amq.topic"
		}
		for name, revocation := range revocations {
			ends := revocation.anyConsumer || (revocation.binding && !s.ownBinding)
			test := func(t *testing.T, r *rig) {
				p := s.subscribe(r, "payroll")
				r.inject(exchange, "payroll", "first message")
				if !p.got("first message") {
					t.Fatalf("the subscription does not work; received %q", p.received)
				}
				if r.useTokens {
					r.refreshed.change(revocation.apply)
					p.refresh()
				} else {
					r.user.change(revocation.apply)
					r.broker.Revise("guest")
				}
				synctest.Wait()
				r.inject(exchange, "payroll", "second message")
				time.Sleep(40 * time.Second) // the XMPP gateway retries a canceled consumer
				if got := p.got("second message"); got == ends {
					t.Fatalf("delivered after the change: %t, want %t", got, !ends)
				}
				if !ends || !s.durable {
					return
				}
				if p.stop != nil {
					p.stop()
				}
				p.Close()
				synctest.Wait()
				r.user.change(allowAll)
				if !s.subscribe(r, "payroll").got("second message") {
					t.Error("the durable subscription has lost a message")
				}
			}
			run(t, kind+"/"+name, false, test)
			if !s.noRefresh {
				run(t, kind+"/"+name+" in a refreshed token", true, test)
			}
		}
	}
}

// A null source names no topic, so the stored topic must be checked.
func TestDurableJMSSubscriptionCannotResumeWithoutItsPermissions(t *testing.T) {
	for _, name := range []string{"topic permission", "read on the exchange", "read on the queue"} {
		run(t, name, false, func(t *testing.T, r *rig) {
			jmsSubscriber(true)(r, "payroll").Close()
			r.inject("amq.topic", "payroll", "kept")
			r.user.change(revocations[name].apply)
			j := amqp10test.New(t, r.dial("amqp10")).ConnectJMS("client")
			if got := j.Consume(0, "sub", nil); got != wire10.UnauthorizedAccess {
				t.Fatalf("condition %q, want a refusal", got)
			}
			if ready, consumers := r.totals(); ready != 1 || consumers != 0 {
				t.Errorf("%d messages and %d consumers, want 1 and 0", ready, consumers)
			}
		})
	}
}
