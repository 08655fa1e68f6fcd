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
