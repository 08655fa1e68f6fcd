package amqp10

import (
	"regexp"

	"github.com/warrenmq/warren/test/compat/transcript"
)

// countAnnotation is removed from every recording. RabbitMQ's quorum queues add this annotation, which they keep for
// AMQP 0-9-1 consumers, beside the header's delivery-count. Warren sends only the header field.
var countAnnotation = regexp.MustCompile(`x-delivery-count:int64\(\d+\) `)

var countRestarts = transcript.Difference{
	Reason:    "each queue counts its own failed deliveries, so a dead letter starts at 0",
	Reference: " DeliveryCount=uint32(1)", Warren: "",
}

// differences lists, by scenario, where Warren intentionally differs from RabbitMQ.
var differences = map[string][]transcript.Difference{
	"login and virtual hosts": {{
		Reason:    "ANONYMOUS is off unless the operator enables it",
		Reference: "anonymous login refused: false", Warren: "anonymous login refused: true",
	}},
	"rejected":                  {countRestarts},
	"RabbitMQ client: consumer": {countRestarts},
	"unsettled messages are requeued": {{
		Reason:    "after an orderly close, the source's default outcome decides whether the delivery failed",
		Reference: " DeliveryCount=uint32(1)", Warren: "",
	}},
	"full queue": {{
		Reason:    "a rejection states its cause",
		Reference: "second: rejected", Warren: "second: rejected amqp:resource-limit-exceeded",
	}},
	"invalid filter": {{
		Reason:    "a filter is applied or refused, never ignored",
		Reference: "attach: ok", Warren: "attach: error amqp:invalid-field",
	}},
	"from 1.0 to 0-9-1": {{
		Reason:    "a header without durable means the same as durable = false",
		Reference: `{RoutingKey="$q" Body=b"not durable"}`, Warren: `{DeliveryMode=uint8(1) RoutingKey="$q" Body=b"not durable"}`,
	}},
	"dead letter from 0-9-1 to 1.0": {{
		Reason:    "a dead letter has no TTL, whichever protocol published it",
		Reference: " TTL=1ms", Warren: "",
	}},
	"RabbitMQ client: queues": {{
		Reason:    "an exclusive queue ends with its connection, so it is not reported as durable",
		Reference: "durable=true exclusive=true", Warren: "durable=false exclusive=true",
	}},
}
