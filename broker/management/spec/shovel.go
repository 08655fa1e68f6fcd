package spec

import (
	"errors"

	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/topology"
)

func shovelCommand(x topology.Parameter) (topology.Command, string) {
	if _, err := shovel.Parse(x.Name, x.Value); err != nil {
		return nil, "Validation failed\n\n" + err.Error() + "\n"
	}
	return topology.SetParameter{Parameter: x}, ""
}

// UnsupportedShovel returns the reason if x is a shovel that needs a protocol that Warren lacks, or "".
func UnsupportedShovel(x topology.Parameter) string {
	if x.Component != topology.ShovelComponent {
		return ""
	}
	if _, err := shovel.Parse(x.Name, x.Value); errors.Is(err, shovel.ErrAMQP10) {
		return err.Error()
	}
	return ""
}

func shovelWarnings(x topology.Parameter) []string {
	if d, err := shovel.Parse(x.Name, x.Value); err == nil {
		return d.Warnings
	}
	return nil
}
