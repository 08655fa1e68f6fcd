package spec

import (
	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/topology"
)

func shovelCommand(x topology.Parameter) (topology.Command, string) {
	if _, err := shovel.Parse(x.Name, x.Value); err != nil {
		return nil, "Validation failed\n\n" + err.Error() + "\n"
	}
	return topology.SetParameter{Parameter: x}, ""
}

// ShovelPauseWarnings returns the warnings for pausing a shovel.
func ShovelPauseWarnings(x topology.Parameter) []string {
	if d, err := shovel.Parse(x.Name, x.Value); err == nil && d.HasTemporarySource() {
		return []string{"a paused shovel misses the messages of its source exchange; to keep them, bind a durable queue and use it as the source"}
	}
	return nil
}
