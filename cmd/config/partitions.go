package config

const partitionHandling = "cluster-partition-handling"

// partitionMode accepts any text, because releases before 0.5.0 started with any value.
func partitionMode(pause *bool) *value[bool] {
	return &value[bool]{to: pause, kind: "ignore|pause_minority", parse: func(s string) (bool, error) { return s == "pause_minority", nil }}
}

// warnOfPartitionHandling reports a value that Warren treats as ignore, such as autoheal.
func (s *Settings) warnOfPartitionHandling() {
	row := s.row(partitionHandling)
	if mode := row.Value.String(); mode != "ignore" && !s.Node.PauseMinority {
		s.warn("%s: %s has no effect in Warren with the value %q: the majority always keeps working, and the other nodes rejoin by themselves; "+
			"use pause_minority to make those nodes close their clients", row.source, row.Key(), mode)
	}
}
