package management

import (
	"strings"
	"sync"
	"testing"
)

// tracedVHosts is a fake Firehose.
type tracedVHosts struct{ on sync.Map }

func (f *tracedVHosts) SetTracing(vhost string, on bool) { f.on.Store(vhost, on) }

func (f *tracedVHosts) Tracing(vhost string) bool {
	on, _ := f.on.Load(vhost)
	return on == true
}

// The node n2 does not respond.
func TestTracingIsSetOnAllNodesOrOne(t *testing.T) {
	const path = " /api/warren/vhosts/%2F/tracing"
	w := newWorld(t)
	for _, step := range []struct {
		request string
		code    int
		traced  bool
	}{
		{"PUT" + path + "?node=n2", 503, false},
		{"PUT" + path + "?node=unknown", 404, false},
		{"PUT" + path + "?node=n1", 204, true},
		{`PUT /api/vhosts/%2F {"description":"d"}`, 204, true},
		{`PUT /api/vhosts/%2F {"tracing":false}`, 204, false},
		{"PUT" + path, 204, true},
		{"DELETE" + path, 204, false},
	} {
		if code, body := w.do(step.request); code != step.code || w.server.vhosts.traces("/") != step.traced {
			t.Errorf("%s: %d %s, traced: %v", step.request, code, body, w.server.vhosts.traces("/"))
		}
	}
	if got := w.warnings("PUT" + path + " {}"); !strings.Contains(got, "n2") {
		t.Errorf("the warning is %q", got)
	}
}
