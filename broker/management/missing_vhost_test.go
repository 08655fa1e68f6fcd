package management

import (
	"net/http"
	"strings"
	"testing"
)

// A monitor with a misspelled virtual host must not stay green.
func TestNoReadSucceedsForAMissingVHost(t *testing.T) {
	w := tenantWorld(t)
	for _, e := range w.server.gate.Endpoints() {
		if e.Method != http.MethodGet || !strings.Contains(e.Pattern, "{vhost}") {
			continue
		}
		if code, body := w.do("GET " + w.foreignPath(e, "nowhere")); code < 400 {
			t.Errorf("GET %s: %d %s", e.Pattern, code, body)
		}
	}
}
