//go:build system

package sim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sc "github.com/warrenmq/warren/test/streamclient"
)

func TestNoNodeReportsPositionsOfAnUnfinishedCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withSmallSegments(t, func(c *Cluster) {
			s, n := openStreamSession(t, c, c.Machines[0]), restoreNode{m: c.Machines[0]}
			defer s.Close()
			s.do(sc.Create, "events", sc.Map{})
			expect := func(wantCode uint16, wantFinding bool) {
				t.Helper()
				for _, m := range c.Machines {
					other := openStreamSession(t, c, m)
					f, err := other.Call(sc.QueryPublisherSequence, "writer", "events")
					other.check(err)
					other.Close()
					report := string(restoreNode{m: m}.must(t, "GET", "/api/warren/stuck", ""))
					if code := f.Uint16(); code != wantCode || strings.Contains(report, "stream_copy_unfinished") != wantFinding {
						t.Errorf("%s: code %d, want %d; doctor reports %s", m.Name, code, wantCode, report)
					}
				}
			}
			const streams = `"queues":[{"vhost":"/","name":"events"}]}`
			n.must(t, "POST", "/api/warren/restore/begin-copy", `{"backup":"7",`+streams)
			time.Sleep(3 * time.Second)
			expect(6, true)
			for range 2 {
				n.must(t, "POST", "/api/warren/restore/finish-copy", "{"+streams)
			}
			expect(sc.OK, false)
			if audit := string(n.must(t, "GET", "/api/warren/audit", "")); !strings.Contains(audit, "stream.copy_begun") {
				t.Errorf("the audit log lacks the copy: %s", audit)
			}
		})
	})
}
