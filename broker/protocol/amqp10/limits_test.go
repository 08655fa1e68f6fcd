package amqp10_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestJMSSessionBeyondTheLimitGetsNoLinks(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.MaxSessions = 2
		j := r.jms("a")
		j.Begin(1)
		j.Begin(2)
		wantCondition(t, j.Consume(0, "k", amqp10test.JMSSource("q", "", "queue")), wire10.ResourceLimitExceeded)
		j.Send(1, &wire10.End{})
		amqp10test.Expect[*wire10.End](j.Client)
		j.Begin(3)
		j.Produce(0, "q", "queue")
		putTexts(j, 0, nil, "a")

		j.Send(2+64, &wire10.Begin{})
		expectCondition(t, amqp10test.Expect[*wire10.Close](j.Client).Error, wire10.FramingError)
	})
}

func TestOnlyTheJMSLinkBeyondTheLimitIsRefused(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.MaxLinks = 2
		j, source := r.jms("a"), amqp10test.JMSSource("other", "", "queue")
		j.Produce(0, "q", "queue")
		j.Produce(1, "q", "queue")
		wantCondition(t, j.Consume(2, "k", source), wire10.ResourceLimitExceeded)
		r.wantQueueCount(1)
		putTexts(j, 0, nil, "a")
		j.Leave(1, true)
		wantCondition(t, j.Consume(2, "k", source), "")

		j.Send(0, amqp10test.SenderAttach(2+64, "q"))
		expectCondition(t, amqp10test.Expect[*wire10.Close](j.Client).Error, wire10.FramingError)
	})
}
