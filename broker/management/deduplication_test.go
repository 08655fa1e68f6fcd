package management

import (
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestExplainEndpointShowsThatOldQueuesMustOptInToDeduplication(t *testing.T) {
	const explain = "GET /api/warren/queues/%2F/q/explain"
	w := newWorld(t)
	w.top.SetLevel(level.Second)
	w.steps([]step{{`PUT /api/queues/%2F/q {"durable":true,"arguments":{"x-message-deduplication":true}}`, 201, ""}})
	w.top.SetLevel(level.Third)
	w.steps([]step{
		{explain, 200, `{"key":"message-deduplication","value":false,"source":"default","overruled":{"argument":true}}`},
		{`PUT /api/policies/%2F/p {"pattern":"q","definition":{"x-message-deduplication":true}}`, 201, ""},
		{explain, 200, `{"key":"message-deduplication","value":true,"source":"policy"`},
		{`PUT /api/operator-policies/%2F/o {"pattern":"q","definition":{"message-deduplication":false}}`, 201, ""},
		{explain, 200, `{"key":"message-deduplication","value":false,"source":"operator policy","overruled":{"argument":true,"policy":true}}`},
	})
}
