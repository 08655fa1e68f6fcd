package protocol_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// publishers publish a message whose body and property "region" are the given text. They return when the broker has confirmed it.
var publishers = map[string]func(r *rig, topic, text string){
	"AMQP 0-9-1": func(r *rig, topic, text string) {
		c := amqp091Channel(r, r.dial("amqp091"))
		c.Send(1, &wire.ConfirmSelect{})
		amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
		c.Publish(1, &wire.BasicPublish{Exchange: "amq.topic", RoutingKey: topic}, region(text), text)
		amqptest.Expect[*wire.BasicAck](c, 1)
	},
	"AMQP 0-9-1 transaction": func(r *rig, topic, text string) {
		c := amqp091Channel(r, r.dial("amqp091"))
		c.Send(1, &wire.TxSelect{})
		amqptest.Expect[*wire.TxSelectOk](c, 1)
		c.Publish(1, &wire.BasicPublish{Exchange: "amq.topic", RoutingKey: topic}, region(text), text)
		c.Send(1, &wire.TxCommit{})
		amqptest.Expect[*wire.TxCommitOk](c, 1)
	},
	"STOMP": func(r *rig, topic, text string) {
		c := stompClient(r.dial("stomp"))
		must(0, c.Send("SEND", []byte(text), "destination:/topic/"+topic, "region:"+text, "receipt:r"))
		must(c.Expect("RECEIPT"))
	},
	"MQTT": func(r *rig, topic, text string) {
		c := mqttClient(r, r.dial("mqtt"), mc.Clean("publisher"))
		p := mc.Publish(1, topic, text, 1)
		p.Properties = packet.Properties{}.AppendUser("region", text)
		must(0, c.Send(p))
		must(c.Next())
	},
}

func region(text string) wire.Properties {
	return wire.Properties{Present: wire.HasHeaders, Headers: wire.Table{"region": text}}
}

func (r *rig) jms(clientID string) *amqp10test.JMS {
	return amqp10test.New(r.t, r.dial("amqp10")).ConnectJMS(clientID)
}

func (r *rig) consume(j *amqp10test.JMS, handle uint32, source *wire10.Source) {
	r.t.Helper()
	if refusal := j.Consume(handle, "sub", source); refusal != "" {
		r.t.Fatalf("the subscription was refused with %s", refusal)
	}
}

func TestOfflineSubscriptionStoresOnlySelectedMessagesOfEveryProtocol(t *testing.T) {
	for name, publish := range publishers {
		run(t, name, false, func(t *testing.T, r *rig) {
			j, source := r.jms("a"), amqp10test.Durable(amqp10test.JMSSource("t", "region = 'eu'", "topic"))
			r.consume(j, 0, source)
			j.Leave(0, false)
			publish(r, "t", "us")
			publish(r, "t", "eu")
			if ready, _ := r.totals(); ready != 1 {
				t.Errorf("%d messages are stored, want 1", ready)
			}
			r.consume(j, 0, source)
			j.Take(0, nil, "eu")
		})
	}
}

func TestMandatoryMessageThatNoSubscriptionSelectsIsReturned(t *testing.T) {
	run(t, "AMQP 0-9-1", false, func(t *testing.T, r *rig) {
		r.consume(r.jms("a"), 0, amqp10test.JMSSource("t", "region = 'eu'", "topic"))
		c := amqp091Channel(r, r.dial("amqp091"))
		c.Publish(1, &wire.BasicPublish{Exchange: "amq.topic", RoutingKey: "t", Mandatory: true}, region("us"), "us")
		if got := amqptest.Expect[*wire.BasicReturn](c, 1); got.ReplyCode != wire.NoRoute {
			t.Errorf("returned with %+v", got)
		}
	})
}

func TestTemporaryTopicIsPrivateInEveryProtocol(t *testing.T) {
	for name, publish := range publishers {
		for _, key := range []string{"#", ""} { // "" stands for the topic's name
			run(t, name+"/"+key, false, func(t *testing.T, r *rig) {
				j := r.jms("owner")
				topic := j.Produce(0, "", "temporary-topic")
				r.consume(j, 1, amqp10test.JMSSource(topic, "", "temporary-topic"))
				if key == "" {
					key = topic
				}
				var others []*peer
				for _, kind := range []string{"AMQP 0-9-1", "STOMP /topic", "XMPP"} {
					others = append(others, subscriptions[kind].subscribe(r, key))
				}
				others = append(others, mqttSubscriber(mc.Clean("0"), "", 0)(r, key), mqttSubscriber(mc.Clean("1"), "", 1)(r, key))
				publish(r, topic, "private")
				j.Take(1, nil, "private")
				for i, p := range others {
					if p.got("private") {
						t.Errorf("subscriber %d got the message", i)
					}
				}
			})
		}
	}
}

func TestClientCannotImitateASubscriptionToATemporaryTopic(t *testing.T) {
	run(t, "AMQP 0-9-1", false, func(t *testing.T, r *rig) {
		topic := r.jms("owner").Produce(0, "", "temporary-topic")
		c := amqp091Channel(r, r.dial("amqp091"))
		c.Declare(1, &wire.QueueDeclare{Queue: "jms-subscription-x", Durable: true, Arguments: wire.Table{"x-jms-topic": topic}})
		c.Send(1, &wire.QueueBind{Queue: "jms-subscription-x", Exchange: "amq.topic", RoutingKey: topic})
		if got := amqptest.Expect[*wire.ChannelClose](c, 1); got.ReplyCode != wire.AccessRefused {
			t.Errorf("closed with %+v", got)
		}
	})
}

// The last consumer of a shared queue can leave at any step of another client's subscribe.
func TestSubscribeSurvivesTheDeletionOfItsQueue(t *testing.T) {
	for kind, subscribe := range map[string]subscriber{
		"JMS shared": jmsSubscriber(false, "shared"),
		"STOMP":      stompSubscriber("/topic/", "x-queue-name:shared"),
	} {
		for _, step := range []string{"before the bind", "after the bind", "after the bind, with a successor"} {
			run(t, kind+"/"+step, false, func(t *testing.T, r *rig) {
				deleted := false
				r.afterApply = func(ctx context.Context, c topology.Command) {
					_, bound := c.(topology.Bind)
					if deleted || bound == (step == "before the bind") {
						return
					}
					deleted = true
					var q topology.Queue
					r.View(func(t *topology.Topology) { q = *t.Queues("/")[0] })
					must(r.Apply(ctx, topology.DeleteQueue{VHost: "/", Name: q.Name, ID: q.ID}))
					if step == "after the bind, with a successor" { // another client has declared the queue, but not bound it
						successor := topology.Queue{VHost: "/", Name: q.Name, Durable: q.Durable, AutoDelete: true, Arguments: q.Arguments}
						must(r.Apply(ctx, topology.DeclareQueue{Queue: successor}))
					}
				}
				p := subscribe(r, "t")
				synctest.Wait()
				r.inject("amq.topic", "t", "the message")
				if !deleted || !p.got("the message") {
					t.Errorf("queue deleted: %t; received %q", deleted, p.received)
				}
			})
		}
	}
}
