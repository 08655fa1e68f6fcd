package main

import (
	"context"

	"github.com/warrenmq/warren/test/proof/overload"
)

// overloadPhases runs the overload proof. With -short, it runs only the phase that combines all loads.
func overloadPhases(ctx context.Context, r *run) error {
	o := overload.Options{Phases: r.phases, Keep: r.keep, Printf: r.printf}
	if r.short && o.Phases == nil {
		o.Phases = []string{"together"}
	}
	return overload.Run(ctx, o)
}
