package definitions

import (
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

func TestImportConvertsWrittenValuesButNotStoredOnes(t *testing.T) {
	const queues = `"queues":[{"name":"q","arguments":{"x-delivery-limit":"5","x-expries":1}}]}`
	const typo = `queue "q" in vhost "/": unknown argument "x-expries" has no effect; did you mean "x-expires"?`
	for _, c := range []struct {
		start  string
		paused bool
		want   any
	}{{`{`, false, int64(5)}, {`{"product_name":"Warren",`, false, "5"}, {`{`, true, "5"}} {
		s := &store{top: topology.New()}
		cfg := config(s, "/")
		cfg.PauseLinks = c.paused
		report, err := Import(t.Context(), cfg, []byte(c.start+queues))
		if err != nil {
			t.Fatal(err)
		}
		if got := s.top.Queue("/", "q").Arguments["x-delivery-limit"]; got != c.want {
			t.Errorf("%+v: x-delivery-limit is %#v", c, got)
		}
		if c.want == "5" {
			wantNotes(t, report.Warnings, typo, `queue "q" in vhost "/": argument x-delivery-limit is stored as "5"`)
		} else {
			wantNotes(t, report.Warnings, typo)
		}
	}
}

// RabbitMQ 4.2 stores these values without validation, so its exports can contain them.
func TestImportKeepsAQueueWithArgumentsThatRabbitMQDoesNotValidate(t *testing.T) {
	for _, c := range []struct {
		name, value string
		want        any
		warning     string
	}{
		{"x-consumer-timeout", `"7200000"`, int64(7200000), `argument x-consumer-timeout is imported as 7200000`},
		{"x-consumer-timeout", `7200000.0`, int64(7200000), `argument x-consumer-timeout is imported as 7200000`},
		{"x-consumer-timeout", `""`, nil, "argument x-consumer-timeout is not imported"},
		{"x-consumer-timeout", `"undefined"`, nil, "argument x-consumer-timeout is not imported"},
		{"x-consumer-timeout", `null`, nil, "argument x-consumer-timeout is not imported"},
		{"x-consumer-timeout", `-1`, nil, "argument x-consumer-timeout is not imported"},
		{"x-consumer-timeout", `"-1"`, nil, "argument x-consumer-timeout is not imported"},
		{"x-consumer-disconnected-timeout", `"1m"`, nil, "argument x-consumer-disconnected-timeout is not imported"},
		{"x-stream-filter-size-bytes", `true`, nil, "argument x-stream-filter-size-bytes is not imported"},
		{"x-member-placement-tag", `""`, nil, "argument x-member-placement-tag is not imported"},
		{"x-member-placement-tag", `7`, nil, "argument x-member-placement-tag is not imported"},
		{"x-delivery-limit", `""`, "", "argument x-delivery-limit has no effect"},
	} {
		s := &store{top: topology.New()}
		file := `{"product_name":"RabbitMQ","queues":[{"name":"q","arguments":{"x-max-length":9,"` + c.name + `":` + c.value + `}}]}`
		report, err := Import(t.Context(), config(s, "/"), []byte(file))
		q := s.top.Queue("/", "q")
		if err != nil || q == nil {
			t.Errorf("%s = %s: the queue was not imported: %v %v", c.name, c.value, err, report.Failed)
			continue
		}
		if got, has := q.Arguments[c.name]; got != c.want || has != (c.want != nil) || q.Arguments["x-max-length"] == nil {
			t.Errorf("%s = %s: the arguments are %#v", c.name, c.value, q.Arguments)
		}
		wantNotes(t, report.Warnings, c.warning)
	}
}
