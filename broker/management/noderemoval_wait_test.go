//go:build system

package management

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestForgetNodeRouteWaitsForTheRebuild(t *testing.T) {
	for _, c := range []struct {
		query            string
		rebuild, elapsed time.Duration
		code             int
		body             string
	}{
		{"", 0, 0, 204, ""},
		{"", 5 * time.Minute, 5 * time.Minute, 204, ""},
		{"", 2 * time.Hour, time.Hour, 503, `{"error":"service_unavailable","reason":"node n2 was removed, but its replicas are not rebuilt yet`},
		{"&wait=false", 5 * time.Minute, 0, 204, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, began := newWorld(t), time.Now()
			r := w.server.cfg.Retirements.(*retirements)
			r.reported = func() { r.Progress = Retirement{Started: true, Voting: time.Since(began) < c.rebuild} }
			w.steps([]step{{"DELETE /api/warren/nodes/n2?force=true" + c.query, c.code, c.body}})
			if got := time.Since(began); got != c.elapsed {
				t.Errorf("%+v: the response came after %v", c, got)
			}
		})
	}
}
