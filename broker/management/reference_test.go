package management

import (
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
)

var writeDocs = flag.Bool("docs", false, "write docs/reference/http-api.md")

func TestAPIReferenceMatchesRegisteredRoutes(t *testing.T) {
	s := newWorld(t).server
	left := maps.Clone(routeSummaries)
	for _, r := range s.gate.Endpoints() {
		key := r.Method + " " + r.Pattern
		if left[key] == "" && deprecatedRoutes[key] == "" {
			t.Errorf("reference.txt lacks %q", key)
		}
		delete(left, key)
	}
	for _, r := range slices.Sorted(maps.Keys(left)) {
		t.Errorf("reference.txt has %q, which is not served", r)
	}
	const file = "../../docs/reference/http-api.md"
	current, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	head, _, _ := strings.Cut(string(current), generatedMark)
	want := head + generatedMark + routeTables(s) + "\n## Error codes\n\n" + errorCodes()
	if *writeDocs {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if b, err := os.ReadFile(file); err != nil || string(b) != want {
		t.Errorf("%s is out of date: go test ./broker/management -run Reference -docs (%v)", file, err)
	}
}

// routeTables returns the generated part of docs/reference/http-api.md.
func routeTables(s *Server) string {
	needs := make(map[string]api.Tag)
	for _, r := range s.gate.Endpoints() {
		needs[r.Method+" "+r.Pattern] = r.Tag
	}
	var b strings.Builder
	for line := range strings.Lines(reference) {
		line = strings.TrimSpace(line)
		if title, ok := strings.CutPrefix(line, "# "); ok {
			fmt.Fprintf(&b, "\n### %s\n\n| Route | Description | Required tag |\n|---|---|---|\n", title)
		} else if r, text, ok := strings.Cut(line, ": "); ok {
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", r, text, requiredTag(r, needs[r]))
		}
	}
	return b.String()
}

// generatedMark marks the start of the generated part of docs/reference/http-api.md.
const generatedMark = "<!-- The rest is generated from broker/management/reference.txt: go test ./broker/management -run Reference -docs -->\n"

// requiredTag returns the user tag that a route requires.
func requiredTag(route string, r api.Tag) string {
	switch r {
	case api.Anyone:
		return "none"
	case api.Policymaker:
		return "policymaker"
	case api.Monitoring:
		return "monitoring"
	case api.Administrator:
		return "administrator"
	case api.Standby:
		return "standby"
	case api.Owner:
		if strings.HasPrefix(route, http.MethodDelete) {
			return "administrator, or management for your own user"
		}
		return "monitoring, or management for your own user"
	}
	return "management"
}
