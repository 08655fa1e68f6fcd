package stomp

import "testing"

// The declaration of this pseudo-queue succeeds without giving a queue.
func TestSubscribeToDirectReplyTo(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		a.send("SUBSCRIBE|id:1|destination:/queue/amq.rabbitmq.reply-to|receipt:r")
		a.expect("RECEIPT")
		a.send("SUBSCRIBE|id:2|destination:q", "SEND|destination:q|reply-to:amq.rabbitmq.reply-to||request")
		a.send("SEND|destination:" + a.expect("MESSAGE||request").Header("reply-to") + "||response")
		a.expect("MESSAGE|subscription:1||response")
	})
}

func TestDirectReplyToCannotBeTheQueueOfATopicSubscription(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		a.send("SUBSCRIBE|id:1|destination:/topic/k|x-queue-name:amq.rabbitmq.reply-to")
		a.expectLast("ERROR|message:not_found")
	})
}
