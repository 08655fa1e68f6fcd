package management

import (
	"strings"
	"testing"
)

func TestPoliciesAndRetriesWithoutEffectCauseWarnings(t *testing.T) {
	const (
		classic = `PUT /api/queues/%2F/c {"durable":true}`
		quorum  = `PUT /api/queues/%2F/q {"durable":true,"arguments":{"x-queue-type":"quorum"}}`
		stream  = `PUT /api/queues/%2F/s {"durable":true,"arguments":{"x-queue-type":"stream"}}`
		partial = `PUT /api/queues/%2F/c {"durable":true,"arguments":{"x-delayed-retry-min":5}}`
		backoff = `"delayed-retry-type":"all","delayed-retry-min":5`
		skipsC  = `classic queues (\"c\") ignore the whole policy, because it has delivery-limit; set include-classic-queues`
	)
	policy := func(applyTo, keys string) string {
		return `PUT /api/policies/%2F/p {"pattern":"^.$","apply-to":"` + applyTo + `","definition":{` + keys + `}}`
	}
	imported := func(lists string) string { return `POST /api/definitions/%2F {` + lists + `}` }
	const limit = `{"pattern":"^c$","definition":{"delivery-limit":1}}`
	for _, c := range []struct {
		requests []string
		want     string // in the response to the last request, and in the log
	}{
		{[]string{classic, policy("queues", `"delivery-limit":1`)}, skipsC},
		{[]string{policy("all", `"delivery-limit":1`)}, "classic queues ignore the whole policy"},
		{[]string{classic, policy("quorum_queues", `"delivery-limit":1`)}, ""},
		{[]string{classic, policy("queues", `"delivery-limit":1,"include-classic-queues":"true"`)}, ""},
		{[]string{classic, `PUT /api/parameters/operator_policy/%2F/p {"value":` + limit + `}`}, skipsC},
		{[]string{imported(`"queues":[{"name":"c"}],"parameters":[{"component":"operator_policy","name":"p","value":` + limit + `}]`)}, skipsC},
		{[]string{imported(`"queues":[{"name":"c"}],"policies":[{"name":"p",` + limit[1:] + `]`)}, skipsC},

		{[]string{quorum, policy("queues", `"queue-mode":"lazy","max-length":1`)}, `quorum queues (\"q\") ignore the whole policy, because it has queue-mode;`},
		{[]string{stream, policy("queues", `"message-ttl":1,"max-length-bytes":1`)}, `streams (\"s\") ignore the whole policy, because it has message-ttl;`},
		{[]string{policy("streams", `"message-ttl":1`)}, "streams ignore the whole policy"},
		{[]string{classic, policy("queues", `"message-ttl":1`)}, ""},
		{[]string{stream, `PUT /api/policies/%2F/wins {"pattern":"^s$","priority":1,"apply-to":"streams","definition":{"max-age":"1D"}}`, policy("queues", `"message-ttl":1`)}, ""},

		{[]string{policy("queues", `"delayed-retry-min":5`)}, "delayed-retry-type is missing"},
		{[]string{classic, policy("queues", `"delayed-retry-jitter":0.5`)}, `(\"c\"), delayed-retry-type is missing`},
		{[]string{policy("queues", `"delayed-retry-min":5`), classic}, "delayed-retry-type is missing"},
		{[]string{policy("queues", `"delayed-retry-type":"disabled"`)}, ""},
		{[]string{policy("exchanges", backoff)}, "no effect on exchanges"},
		{[]string{policy("streams", backoff)}, "no effect on a stream"},
		{[]string{policy("queues", backoff), stream}, "no effect on a stream"},
		{[]string{policy("queues", backoff), `PUT /api/operator-policies/%2F/o {"pattern":"","definition":{"delayed-retry-max":2}}`, classic}, "below the minimum delay"},

		// A policy can complete the arguments of a new queue, and an existing queue can always be declared again.
		{[]string{policy("queues", backoff), partial}, ""},
		{[]string{imported(`"queues":[{"name":"c","arguments":{"x-delayed-retry-min":5},"unchecked_arguments":true}]`)}, "delayed-retry-type is missing"},
		{[]string{imported(`"queues":[{"name":"c","arguments":{"x-delayed-retry-min":5},"unchecked_arguments":true}]`), partial}, "delayed-retry-type is missing"},
	} {
		w, got := newWorld(t), ""
		for _, request := range c.requests {
			got = w.warnings(request)
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || !strings.Contains(w.log.String(), c.want) {
			t.Errorf("%q\nwarns %s\nlogs  %s\nwant  %s", c.requests, got, w.log.String(), c.want)
		}
	}
}
