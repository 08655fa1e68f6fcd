package amqp10_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

// The values of the annotation x-opt-jms-dest.
const (
	toQueue int8 = iota
	toTopic
	toTemporaryQueue
	toTemporaryTopic
)

func jmsTo(kind int8, to string) []byte {
	return amqp10test.JMSMessage("m", to, wire10.Entry{Key: wire10.Symbol("x-opt-jms-dest"), Value: kind})
}

func wantRejected(t *testing.T, got wire10.DeliveryState, want wire10.Symbol) {
	t.Helper()
	if rejected, ok := got.(wire10.Rejected); !ok || rejected.Error.Condition != want {
		t.Errorf("outcome %#v, want a rejection with %s", got, want)
	}
}

func TestAnonymousJMSProducerTakesTheAddressesOfAnyProducer(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.declare("q")
		j := r.jms("a")
		j.Produce(0, "", "")
		topics := []string{"t", "/topic/t", "/exchange/amq.topic/t", "/exchanges/amq.topic/t"}
		for _, to := range topics {
			j.Put(0, nil, jmsTo(toTopic, to))
		}
		if got := j.Exchange(0, nil, jmsTo(toQueue, "/exchanges/amq.topic/t")); got != (wire10.Released{}) {
			t.Errorf("outcome %#v for an unroutable message that is not for a topic", got)
		}
		wantCondition(t, j.Consume(1, "k", amqp10test.JMSSource("t", "", "topic")), "")
		for _, to := range topics {
			j.Put(0, nil, jmsTo(toTopic, to))
		}
		j.Take(1, nil, "m m m m")
		for _, to := range []string{"q", "/queue/q", "/amq/queue/q", "/queues/q"} {
			j.Put(0, nil, jmsTo(toQueue, to))
		}
		if n := r.ready("q"); n != 4 {
			t.Errorf("%d messages, want 4", n)
		}
		wantRejected(t, j.Exchange(0, nil, jmsTo(toQueue, "/amq/queue/missing")), wire10.NotFound)
		wantRejected(t, j.Exchange(0, nil, amqp10test.JMSMessage("m", "/topic/t")), wire10.PreconditionFailed) // as in RabbitMQ
	})
}

func TestSendToADeletedTemporaryDestinationIsRejected(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		owner, j := r.jms("a"), r.jms("b")
		topic, queue := owner.Produce(0, "", "temporary-topic"), owner.Produce(1, "", "temporary-queue")
		j.Produce(0, "", "")
		j.Produce(1, topic, "temporary-topic")
		j.Coordinate(2)
		j.Put(0, nil, jmsTo(toTemporaryTopic, topic)) // accepted without a subscriber
		j.Put(0, nil, jmsTo(toTemporaryQueue, queue))
		owner.Leave(0, true)
		owner.Leave(1, true)
		r.wantQueueCount(0)
		wantRejected(t, j.Exchange(0, nil, jmsTo(toTemporaryTopic, topic)), wire10.NotFound)
		wantRejected(t, j.Exchange(0, nil, jmsTo(toTemporaryQueue, queue)), wire10.NotFound)
		wantRejected(t, j.Exchange(1, nil, amqp10test.Data("m")), wire10.NotFound)

		txn := j.Declare(2)
		if got, _ := j.Exchange(1, txn, amqp10test.Data("m")).(wire10.TransactionalState); got.Outcome != (wire10.Released{}) {
			t.Errorf("outcome %#v in a transaction", got)
		}
		wantCondition(t, j.Discharge(2, txn, false), "")

		r.SetLevel(level.Third) // an older node may have created the topic
		j.Put(1, nil, amqp10test.Data("m"))
	})
}

func TestSharedSubscriptionToATemporaryTopicIsExclusive(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		source := amqp10test.JMSSource(j.Produce(0, "", "temporary-topic"), "", "temporary-topic", "shared")
		wantCondition(t, j.Consume(1, "s|1", source), "")
		wantCondition(t, j.Consume(2, "s|2", source), "")
		j.Leave(0, true)
		wantCondition(t, r.jms("b").Consume(0, "k", sourceAt("/queues/"+r.subscriptionQueue().Name)), wire10.ResourceLocked)
	})
}

func TestTopicSendIsAcceptedIfOnlyANondurableSubscriberIsLost(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.declare("q")
		j := r.jms("a")
		j.Produce(0, "t", "topic")
		j.Produce(1, "", "")
		wantCondition(t, j.Consume(2, "k", amqp10test.JMSSource("t", "", "topic")), "")
		r.Refuse(confirm.ErrLost)
		j.Put(0, nil, amqp10test.Data("m"))
		j.Put(1, nil, jmsTo(toTopic, "t"))
		wantRejected(t, j.Exchange(1, nil, jmsTo(toQueue, "q")), wire10.InternalError)
		r.Refuse(confirm.ErrRefused)
		wantRejected(t, j.Exchange(0, nil, amqp10test.Data("m")), wire10.ResourceLimitExceeded)
	})
}
