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

func shovelWarnings(x topology.Parameter) []string {
	if d, err := shovel.Parse(x.Name, x.Value); err == nil {
		return d.Warnings
	}
	return nil
}
