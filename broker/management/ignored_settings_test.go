package management

import "testing"

func TestIgnoredSettingsAreExplainedAndNotListedAsEffective(t *testing.T) {
	const effective = `"effective_settings":{"dead-letter-exchange":"d","delivery-limit":20,"queue-type":"quorum"}`
	newWorld(t).steps([]step{
		{`PUT /api/queues/%2F/q {"durable":true,"arguments":{"x-queue-type":"quorum","x-dead-letter-exchange":"d","x-dead-letter-strategy":"at-least-once"}}`, 201, ""},
		{"GET /api/warren/queues/%2F/q/explain", 200, `"value":"at-least-once","source":"argument","ignored":"the queue's overflow is drop-head`},
		{"GET /api/queues?effective_settings=true&page=1", 200, effective},
		{"GET /api/queues/%2F/q?columns=name,effective_settings", 200, effective},
		{`PUT /api/policies/%2F/p {"pattern":"q","definition":{"overflow":"reject-publish"}}`, 201, ""},
		{"GET /api/warren/queues/%2F/q/explain", 200, `"value":"at-least-once","source":"argument"}`},
	})
}
