package management

import (
	"strings"
	"testing"
)

func TestLoopingShovelsAndMissingUpstreamsAreWarnedOf(t *testing.T) {
	const loop = "in an endless loop"
	shovel := func(keys string) string {
		return `PUT /api/parameters/shovel/%2F/s {"value":{"src-uri":"amqp://","src-queue":"q",` + keys + `}}`
	}
	policy := func(definition string) string {
		return `PUT /api/policies/%2F/p {"pattern":"","definition":{` + definition + `}}`
	}
	imported := func(upstream string) string {
		return `POST /api/definitions/%2F {"policies":[{"name":"p","pattern":"","definition":{"federation-upstream":"` + upstream + `"}}],
			"parameters":[{"component":"federation-upstream","name":"u","value":{"uri":"amqp://h"}}]}`
	}
	for request, want := range map[string]string{
		shovel(`"dest-uri":"amqp:///%2F","dest-queue":"q"`):                               loop,
		shovel(`"dest-uri":["amqp://h","amqp://"],"dest-queue":"q"`):                      loop,
		shovel(`"dest-uri":"amqp://","dest-exchange":"","dest-exchange-key":"q"`):         loop,
		shovel(`"dest-uri":"amqp://","dest-exchange":"x","dest-exchange-key":"q"`):        "",
		shovel(`"dest-uri":"amqp://","dest-queue":"q","src-delete-after":"queue-length"`): "",
		shovel(`"dest-uri":"amqp://","dest-queue":"other"`):                               "",
		shovel(`"dest-uri":"amqp:///other","dest-queue":"q"`):                             "",
		shovel(`"dest-uri":"amqp://h","dest-queue":"q"`):                                  "",

		policy(`"federation-upstream":"u"`):       "federation-upstream has no effect until",
		policy(`"federation-upstream-set":"s"`):   "federation-upstream-set has no effect until",
		policy(`"federation-upstream-set":"all"`): "",
		imported("typo"):                          "federation-upstream has no effect until",
		imported("u"):                             "", // an import stores upstreams after policies
	} {
		w := newWorld(t)
		got, log := w.warnings(request), w.log.String()
		if !strings.Contains(got, want) || !strings.Contains(log, want) || (got == "") != (want == "") {
			t.Errorf("%s\nwarns %s\nlogs  %s\nwant  %s", request, got, log, want)
		}
		if want == loop && strings.Contains(log, "no effect") {
			t.Errorf("%s\nthe log says that a running shovel has no effect: %s", request, log)
		}
	}
}
