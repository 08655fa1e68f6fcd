package management

import (
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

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

func TestExplainWarnsOfMissingTargets(t *testing.T) {
	const queue, stream = "GET /api/warren/queues/%2F/q/explain", "GET /api/warren/queues/%2F/s/explain"
	const policy = `PUT /api/policies/%2F/p {"pattern":"q","definition":`
	w := newWorld(t)
	w.steps([]step{
		{`PUT /api/queues/%2F/q {"durable":true,"arguments":{"x-queue-type":"quorum","x-dead-letter-exchange":"d"}}`, 201, ""},
		{queue, 200, `"value":"d","source":"argument","warning":"exchange \"d\" does not exist, so dead-lettered messages are discarded"`},
		{policy + `{"dead-letter-strategy":"at-least-once","overflow":"reject-publish","federation-upstream":"u"}}`, 201, ""},
		{queue, 200, `"warning":"exchange \"d\" does not exist, so dead-lettered messages wait in the queue"`},
		{queue, 200, `"warning":"federation-upstream has no effect until the upstream \"u\" is defined`},
		{`PUT /api/exchanges/%2F/d {"type":"fanout"}`, 201, ""},
		{queue, 200, `"value":"d","source":"argument"}`},
		{policy + `{"federation-upstream-set":"all"}}`, 204, ""},
		{queue, 200, `"warning":"this virtual host has no upstream`},
		{`PUT /api/parameters/federation-upstream/%2F/u {"value":{"uri":"amqp://localhost"}}`, 201, ""},
		{queue, 200, `"value":"all","source":"policy"}`},
		{policy + `{"federation-upstream-pattern":"^v"}}`, 204, ""},
		{queue, 200, `"warning":"no upstream in this virtual host matches`},

		{`PUT /api/queues/%2F/r {"durable":true,"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dead"}}`, 201, ""},
		{"GET /api/warren/queues/%2F/r/explain", 200, `"warning":"queue \"dead\" does not exist`},

		{`PUT /api/queues/%2F/s {"durable":true,"arguments":{"x-queue-type":"stream"}}`, 201, ""},
		{`PUT /api/policies/%2F/tiers {"pattern":"s","definition":{"local-max-age":"1D"}}`, 201, ""},
		{stream, 200, `"value":"1D","source":"policy","warning":"this node has no object store`},
	})
	w.health.Report.ObjectStore = new(health.ObjectStore)
	w.steps([]step{{stream, 200, `"value":"1D","source":"policy"}`}})
}

func TestExplainListsTheDefaultsThatRemoveMessages(t *testing.T) {
	const put, explain = `PUT /api/queues/%2F/`, "GET /api/warren/queues/%2F/"
	newWorld(t).steps([]step{
		{put + `q {"durable":true,"arguments":{"x-max-length":1,"x-message-deduplication":true}}`, 201, ""},
		{explain + "q/explain", 200, `{"key":"cache-size","value":250000,"source":"default"},{"key":"cache-ttl","value":3600000,"source":"default"}`},
		{explain + "q/explain", 200, `{"key":"overflow","value":"drop-head","source":"default"}`},
		{put + `s {"durable":true,"arguments":{"x-queue-type":"stream","x-max-length-bytes":1,"x-message-deduplication":false}}`, 201, ""},
		{explain + "s/explain", 200, `"settings":[{"key":"max-length-bytes","value":1,"source":"argument"},` +
			`{"key":"message-deduplication","value":false,"source":"argument"},{"key":"queue-type"`},
	})
}

func TestExplainShowsASkippedPolicysValueBesideTheEffectiveOne(t *testing.T) {
	newWorld(t).steps([]step{
		{`PUT /api/queues/%2F/q {"durable":true,"arguments":{"x-max-length":100}}`, 201, ""},
		{`PUT /api/policies/%2F/p {"pattern":"q","definition":{"max-length":5,"delivery-limit":1}}`, 201, ""},
		{"GET /api/warren/queues/%2F/q/explain", 200, `{"key":"max-length","value":100,"source":"argument","overruled":{"skipped policy":5},` +
			`"warning":"classic queues ignore the whole policy \"p\", because it has delivery-limit"}`},
		{`PUT /api/operator-policies/%2F/o {"pattern":"q","definition":{"max-length":7,"overflow":"reject-publish","delivery-limit":1}}`, 201, ""},
		{"GET /api/warren/queues/%2F/q/explain", 200, `"overruled":{"skipped operator policy":7,"skipped policy":5}`},
		{"GET /api/warren/queues/%2F/q/explain", 200, `"value":"drop-head","source":"default","overruled":{"skipped operator policy":"reject-publish"},"warning":"classic`},
	})
}

func TestEffectivePolicyShowsThatAnOperatorPolicyOnlyLowersTheDeduplicationWindow(t *testing.T) {
	newWorld(t).steps([]step{
		{`PUT /api/queues/%2F/q {"durable":true}`, 201, ""},
		{`PUT /api/policies/%2F/p {"pattern":"q","definition":{"cache-ttl":1000,"cache-size":9}}`, 201, ""},
		{`PUT /api/operator-policies/%2F/o {"pattern":"q","definition":{"cache-ttl":2000,"cache-size":5}}`, 201, ""},
		{"GET /api/queues/%2F/q", 200, `"effective_policy_definition":{"cache-size":5,"cache-ttl":1000}`},
	})
}
