package config

const partitionHandling = "cluster-partition-handling"

// warnOfPartitionHandling reports RabbitMQ's modes that Warren treats as ignore.
func (s *Settings) warnOfPartitionHandling() {
	row := s.row(partitionHandling)
	if mode := row.Value.String(); mode == "autoheal" || mode == "pause_if_all_down" {
		s.warn("%s: %s has no effect in Warren with the value %s: the majority always keeps working, and the other nodes rejoin by themselves; "+
			"use pause_minority to make those nodes close their clients", row.source, row.Key(), mode)
	}
}
