package management

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

func TestTheDryRunOfAnImportReportsRemovals(t *testing.T) {
	policies := func(definitions ...string) string {
		for i, d := range definitions {
			priority := string(rune('1' + i))
			definitions[i] = `{"vhost":"/","name":"p` + priority + `","pattern":"^(q|x)$","priority":` + priority + `,"definition":{` + d + `}}`
		}
		return `"policies":[` + strings.Join(definitions, ",") + `]`
	}
	const (
		limit  = `"max-length":20,"inherit":true`
		newDLQ = `"queues":[{"vhost":"/","name":"new","arguments":{"x-max-length":1}}],`
	)
	for name, c := range map[string]struct{ file, want string }{
		"at once":               {policies(limit), `queue "q" in vhost "/": 5 messages above the limit of 20 would be dead-lettered to the queue "dead"`},
		"a lost route":          {policies(`"max-length":99`), `queue "q" in vhost "/": The queue loses its present dead-letter route, and holds 25 messages`},
		"an alternate exchange": {policies(`"alternate-exchange":"y"`), `exchange "x" in vhost "/": Unroutable messages would no longer go to the exchange "ae"`},
		"two policies":          {policies(`"max-length":20`, `"inherit":true`), `vhost "/": 5 messages would be removed from 1 queue at once (0 dead-lettered, 5 discarded)`},
		"an imported target":    {newDLQ + policies(limit+`,"dead-letter-routing-key":"new"`), `queue "new" in vhost "/": An unknown number of messages`},
		"an operator policy": {
			`"parameters":[{"vhost":"/","component":"operator_policy","name":"o","value":{"pattern":"^q$","apply-to":"queues","priority":0,"definition":{"max-length":24}}}]`,
			"1 message above the limit of 24",
		},
		"no removal": {policies(`"max-length":99,"inherit":true`), ""},
		"no change":  {`"policies":[]`, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newLedWorld(t)
			w.top.SetLevel(level.Seventh)
			w.declare(topology.Queue{VHost: "/", Name: "dead", Group: 1})
			w.publish(w.declare(topology.Queue{VHost: "/", Name: "q", Group: 1}), 25)
			w.define(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Fanout, Durable: true}})
			w.changePolicy(`PUT /api/policies/%2F/route {"pattern":"^q$","definition":{"dead-letter-exchange":"","dead-letter-routing-key":"dead"}}`)
			w.changePolicy(`PUT /api/policies/%2F/ae {"pattern":"^x$","definition":{"alternate-exchange":"ae"}}`)

			// A failed entry makes the response carry the report.
			code, body := w.do(`POST /api/warren/dry-run/definitions {"exchanges":[{"vhost":"/","name":"bad","type":"none"}],` + c.file + "}")
			var report definitions.ImportReport
			w.must(json.Unmarshal([]byte(body), &report))
			got := strings.Join(xslices.Map(report.Warnings, definitions.ImportNote.String), "\n")
			if !strings.Contains(got, c.want) || (c.want == "" && got != "") || report.WarningCount != len(report.Warnings) || report.FailedCount != 1 {
				t.Errorf("%s: %s, want %q", name, body, c.want)
			}
			if code != 400 || !strings.Contains(body, `"the import would be incomplete: 1 definition(s) would fail`) || w.readyMessages() != 25 {
				t.Errorf("%s: %d %s, and %d messages remain", name, code, body, w.readyMessages())
			}
		})
	}
}
