package management

import (
	"slices"
	"strings"
	"testing"
)

func TestPausingIsAuditedOncePerChange(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{`PUT /api/queues/%2F/q {"durable":true}`, 201, ""},
		{"PUT /api/queues/%2F/q/resume", 204, ""},
		{"PUT /api/queues/%2F/q/pause", 204, ""},
		{"PUT /api/queues/%2F/q/pause", 204, ""},
		{"PUT /api/queues/%2F/missing/pause", 404, objectNotFound},
		{"PUT /api/queues/%2F/q/resume", 204, ""},
	})
	var events []string
	for line := range strings.Lines(w.log.String()) {
		if _, event, _ := strings.Cut(line, " what="); strings.HasPrefix(event, "queue.paused") || strings.HasPrefix(event, "queue.resumed") {
			events = append(events, strings.TrimSpace(event))
		}
	}
	if want := []string{"queue.paused vhost=/ queue=q", "queue.resumed vhost=/ queue=q"}; !slices.Equal(events, want) {
		t.Errorf("the audit log has %q, want %q", events, want)
	}
}
