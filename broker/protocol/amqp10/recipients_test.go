package amqp10_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestTimeDependentFilterIsNotAppliedAtPublishTime(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		source := durableSource("t", "")
		text := fmt.Sprint("UTC() > ", time.Now().UnixMilli())
		source.Filter = wire10.Map{{Key: wire10.Symbol("sql"), Value: wire10.Described{Descriptor: uint64(0x120), Value: text}}}
		j := r.jms("a")
		j.Produce(0, "t", "topic")
		wantCondition(t, j.Consume(1, "sub", source), "")
		j.Leave(1, false)
		putTexts(j, 0, nil, "first", "second")
		time.Sleep(time.Second)
		wantCondition(t, j.Consume(1, "sub", source), "")
		j.Take(1, nil, "first second")
	})
}

// A message for a temporary topic without subscribers is unroutable, even if a binding leads to a recent-history exchange's hidden queue.
func TestTemporaryTopicReturnsTheReleasedOutcomeIfItHasNoSubscriber(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		must(r.Apply(t.Context(), topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "history", Type: "x-recent-history"}}))
		must(r.Apply(t.Context(), topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.topic", Destination: "history", ToExchange: true, RoutingKey: "#"}}))
		j := r.jms("a")
		name := j.Produce(0, "", "temporary-topic")
		j.Produce(1, "/exchanges/amq.topic/"+name, "")
		if got := j.Exchange(1, nil, amqp10test.Data("unheard")); got != (wire10.Released{}) {
			t.Errorf("outcome %#v without a subscriber", got)
		}
		wantCondition(t, j.Consume(2, "k", amqp10test.JMSSource(name, "", "temporary-topic")), "")
		putTexts(j, 1, nil, "heard")
		j.Take(2, nil, "heard")
	})
}
