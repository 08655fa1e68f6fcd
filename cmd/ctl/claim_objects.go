package ctl

import (
	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

func claimObjectsCommand() *command {
	var force bool
	return &command{
		use: "claim_objects --force", section: streams, tools: inCtl,
		short: "Makes this cluster the owner of its tiered streams' objects",
		long: "A cluster that may be a copy of another one neither uploads nor deletes objects, and doctor reports objects_not_owned. " +
			"Run this command if the cluster replaces the original, for example after a move or after the restore of a disk copy. " +
			"It also ends the 7-day delay of deletions that follows a reboot of all nodes at once, or their upgrade from 0.4.0 at once.\n\n" +
			"Never run it in a test copy. Retention and deleting a stream would then delete the original's objects, and the original would stop uploading.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&force, "force", false, "confirm that no other cluster needs the objects")
		},
		run: func(c *call, _ []string) error {
			if !force {
				return misuse("this cluster would delete objects that its original may still need. If no other cluster needs them, add --force.")
			}
			c.out.banner("Claiming the objects of tiered streams for this cluster ...")
			err := c.node.Post(c.ctx, control.Path("warren", "object-store", "claim"), nil, nil)
			return c.finished(err, "This cluster now owns the objects.")
		},
	}
}
