package amqp10

import "github.com/warrenmq/warren/test/compat/transcript"

// failedOnce is the transcript fragment for a message with one failed delivery.
const failedOnce = " DeliveryCount=uint32(1)} Annotations={x-delivery-count:int64(1) "

var countRestarts = transcript.Difference{
	Reason:    "a dead letter starts at 0, so that its earlier failures do not use up the next queue's delivery limit",
	Reference: failedOnce, Warren: "} Annotations={",
}

// differences lists Warren's intentional differences from RabbitMQ, by scenario.
var differences = map[string][]transcript.Difference{
	"rejected":                  {countRestarts},
	"RabbitMQ client: consumer": {countRestarts},
	"unsettled messages are requeued": {{
		Reason:    "an orderly close applies the default outcome, released, as the standard says; RabbitMQ counts a failure",
		Reference: failedOnce, Warren: "} Annotations={x-delivery-count:int64(1) ",
	}},
	"full queue": {{
		Reason:    "a rejection states its cause",
		Reference: "second: rejected", Warren: "second: rejected amqp:resource-limit-exceeded",
	}},
	"invalid filter": {{
		Reason:    "a filter is applied or refused, never ignored",
		Reference: "attach: ok", Warren: "attach: error amqp:invalid-field",
	}},
	"dead letter from 0-9-1 to 1.0": {{
		Reason:    "a dead letter has no TTL; RabbitMQ removes it too, except in this one conversion",
		Reference: " TTL=1ms", Warren: "",
	}},
	"RabbitMQ client: queues": {{
		Reason:    "an exclusive queue ends with its connection, so it is not reported as durable",
		Reference: "durable=true exclusive=true", Warren: "durable=false exclusive=true",
	}},
}
