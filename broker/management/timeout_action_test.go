package management

import (
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestTheTimeoutActionIsValidatedExplainedAndExported(t *testing.T) {
	const put = `PUT /api/policies/%2F/p {"pattern":".","definition":{"consumer-timeout-action":`
	w := newWorld(t)
	w.top.SetLevel(level.Fifth)
	w.steps([]step{{put + `"close"}}`, 400, "needs cluster level 6"}})
	w.top.SetLevel(level.Third) // stores any value, as releases up to 0.4.0 do
	const old = `PUT /api/queues/%2F/old {"durable":true,"arguments":{"x-consumer-timeout-action":"drop"}}`
	w.steps([]step{{old, 201, ""}})
	w.top.SetLevel(level.Sixth)
	w.steps([]step{
		{old, 204, ""},
		{"GET /api/warren/queues/%2F/old/explain", 200, `"source":"argument","ignored":"the value is not cancel or close"}]`},
		{put + `"drop"}}`, 400, "Must be one of: cancel, close"},
		{put + `" close"}}`, 201, ""},
		{"GET /api/warren/queues/%2F/old/explain", 200, `{"key":"consumer-timeout-action","value":"close","source":"policy"`},
		{`PUT /api/queues/%2F/s {"durable":true,"arguments":{"x-consumer-timeout-action":"drop"}}`, 400, "is not one of cancel and close"},
		{`PUT /api/queues/%2F/s {"durable":true,"arguments":{"x-queue-type":"stream","x-consumer-timeout-action":"cancel"}}`, 201, ""},
		{"GET /api/warren/queues/%2F/s/explain", 200, `{"key":"consumer-timeout-action","value":"cancel","source":"argument","overruled":{"policy":"close"}}`},
		{"GET /api/definitions", 200, `"x-consumer-timeout-action":"cancel"`},
		{"GET /api/definitions", 200, `"consumer-timeout-action":"close"`},
	})
}
