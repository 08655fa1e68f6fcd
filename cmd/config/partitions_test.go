package config

import (
	"strings"
	"testing"
)

func TestPartitionHandlingIsAppliedOrReportedInEveryForm(t *testing.T) {
	for mode, term := range map[string]string{
		"ignore": "ignore", "pause_minority": "pause_minority", "autoheal": "autoheal", "pause_if_all_down": "{pause_if_all_down, ['rabbit@a'], ignore}",
		"misspelled": "misspelled",
	} {
		for _, m := range []machine{
			with("cluster_partition_handling = " + mode),
			withAdvanced("[{rabbit, [{cluster_partition_handling, " + term + "}]}]."),
			{environment: map[string]string{"WARREN_CLUSTER_PARTITION_HANDLING": mode}},
			{environment: map[string]string{"RABBITMQ_CLUSTER_PARTITION_HANDLING": term}},
		} {
			s, err := m.load()
			warned := strings.Contains(strings.Join(s.Warnings, "\n"), "has no effect")
			if err != nil || s.Node.PauseMinority != (mode == "pause_minority") || warned != (mode != "ignore" && mode != "pause_minority") {
				t.Errorf("%v: PauseMinority = %v, warnings %q, error %v", m, s.Node.PauseMinority, s.Warnings, err)
			}
		}
	}
}
