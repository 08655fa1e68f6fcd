package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/compat/diff"
	"github.com/warrenmq/warren/test/compat/scenarios"
)

// Every difference from the tested RabbitMQ release must be documented, unless Warren follows an even newer release. In that case, the
// scenario must cite the newer release's source code.
func TestKnownDifferencesHaveAReason(t *testing.T) {
	b, err := os.ReadFile("known.txt")
	if err != nil {
		t.Fatal(err)
	}
	named := map[string]bool{}
	for _, d := range slices.Concat(scenarios.Differences(), scenarios.Kept()) {
		named[d.Row] = true
	}
	all := scenarios.All()
	for section, lines := range sections(string(b)) {
		name, _, _ := strings.Cut(section, " [")
		i := slices.IndexFunc(all, func(sc diff.Scenario) bool { return sc.Name == name })
		if i < 0 {
			t.Errorf("%s: there is no such scenario", name)
			continue
		}
		rows := append(all[i].Rows(), all[i].Differs)
		if strings.Contains(lines, "x-stream-offset=") { // the message came from a stream, so compatibility row N1 applies too
			rows = append(rows, "N1")
		}
		if all[i].Source == "" && !slices.ContainsFunc(rows, func(row string) bool { return named[row] }) {
			t.Errorf("%s: no reason", section)
		}
	}
}
