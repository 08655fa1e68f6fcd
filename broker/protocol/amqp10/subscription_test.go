package amqp10_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestRefusedAttachCreatesNoDurableSubscription(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		j.Send(0, &wire10.Attach{
			Name: "sub", Role: wire10.Receiver, Source: amqp10test.Durable(amqp10test.JMSSource("t", "", "topic")),
			Properties: wire10.Map{{Key: wire10.Symbol("rabbitmq:consumer-timeout"), Value: int32(-1)}},
		})
		amqp10test.Expect[*wire10.Attach](j.Client)
		wantCondition(t, j.Detached(), wire10.PreconditionFailed)
		r.wantQueueCount(0)
	})
}

func TestStreamFilterDoesNotReplaceADurableSubscription(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		source := func(topic string) *wire10.Source { return amqp10test.Durable(amqp10test.JMSSource(topic, "", "topic")) }
		j := r.jms("a")
		j.Produce(0, "t", "topic")
		wantCondition(t, j.Consume(1, "sub", source("t")), "")
		j.Leave(1, false)
		putTexts(j, 0, nil, "kept")

		invalid := source("other")
		invalid.Filter = wire10.Map{{Key: wire10.Symbol("rabbitmq:stream-offset-spec"), Value: "first"}}
		wantCondition(t, j.Consume(1, "sub", invalid), wire10.PreconditionFailed)
		wantCondition(t, j.Consume(1, "sub", source("t")), "")
		j.Take(1, nil, "kept")
	})
}
