package history

import (
	"strings"
	"testing"
)

func TestAFailedCheckOfReplicaCountsFailsTheWholeReport(t *testing.T) {
	counts := Judge([]Event{
		{Type: Tally, Name: "queues deleted", Count: 1},
		{Type: Tally, Name: "queues deleted", Count: 2},
		{Type: CheckFailed, Name: string(LeftoverGroup), Detail: "group 21 is empty"},
		{Type: End},
	})
	report := Judge([]Event{{Type: End}})
	report.AddCounts(counts, "counts: ")
	for _, want := range []string{"3 queues deleted", "leftover-group at 0.000s: counts: group 21 is empty", "FAIL"} {
		if report.Passed || !strings.Contains(report.String(), want) {
			t.Errorf("the report has passed or lacks %q:\n%s", want, report)
		}
	}
}
