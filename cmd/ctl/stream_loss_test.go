package ctl

import (
	"strings"
	"testing"
)

func TestGivingUpStreamMessagesNeedsForce(t *testing.T) {
	const (
		path  = "/api/warren/streams/%2F/s/unavailable"
		files = `[{"file":"f.stream","condition":"absent","messages":3,"offsets":[{"first":4,"last":6}]}]`
	)
	for request, args := range map[string][]string{"GET " + path: nil, "POST " + path + "/give-up": {"--force"}} {
		r := run(t, (&fake{answers: map[string]string{request: files}}).serve(t), append([]string{"give_up_stream_messages", "s"}, args...)...)
		unchanged := strings.Contains(r.err, "Nothing was changed")
		if r.code != 0 || !strings.Contains(r.out, "f.stream\tabsent\t3\t4-6") || unchanged != (args == nil) ||
			!strings.Contains(r.err, "cannot return") {
			t.Errorf("%s: exit code %d, %q, %q", request, r.code, r.out, r.err)
		}
	}
}
