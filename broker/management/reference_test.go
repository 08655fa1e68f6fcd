package management

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var writeDocs = flag.Bool("docs", false, "write docs/reference/http-api.md")

func TestTheReferenceHasAllRoutesAndNoOthers(t *testing.T) {
	s := newWorld(t).server
	left := maps.Clone(routeSummaries)
	for _, r := range s.served {
		key := r.method + " " + r.pattern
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
	want := head + generatedMark + routeTables(s)
	if *writeDocs {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if b, err := os.ReadFile(file); err != nil || string(b) != want {
		t.Errorf("%s is not what the code says: go test ./broker/management -run Reference -docs (%v)", file, err)
	}
}

// routeTables returns the generated part of docs/reference/http-api.md.
func routeTables(s *Server) string {
	needs := make(map[string]accessLevel)
	for _, r := range s.served {
		needs[r.method+" "+r.pattern] = r.need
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

// generatedMark ends the part of docs/reference/http-api.md that is written by hand.
const generatedMark = "<!-- The rest is generated from broker/management/reference.txt: go test ./broker/management -run Reference -docs -->\n"

// requiredTag returns the user tag that a route requires.
func requiredTag(route string, r accessLevel) string {
	switch r {
	case anyone:
		return "none"
	case policymaker:
		return "policymaker"
	case monitor:
		return "monitoring"
	case administrator:
		return "administrator"
	case owner:
		if strings.HasPrefix(route, del) {
			return "administrator, or management for your own user"
		}
		return "monitoring, or management for your own user"
	}
	return "management"
}
