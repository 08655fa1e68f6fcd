package ctl

import (
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/cmd/control"
)

func finishStreamCopy() *command {
	return &command{
		use: "finish_stream_copy <stream> [--vhost <vhost>]", minArgs: 1, maxArgs: 1, section: streams, tools: inCtl | inStreams,
		short: "Lets clients use a stream that migrate has not copied completely",
		long: "While migrate copies a stream, and after an incomplete run, clients wait for the stream's end, stored offsets and publishing IDs. " +
			"Use this command if you abandon the migration. Consumers may then skip or repeat messages, and publishers may repeat them.\n\n" +
			"The command does nothing if the stream is not being copied. A later run of migrate continues the copy.",
		run: func(c *call, args []string) error {
			c.out.banner("Finishing the stream's copy ...")
			request := restore.Request{Queues: []restore.Queue{{Name: restore.Name{VHost: c.vhost, Name: args[0]}}}}
			var report restore.Report
			if err := c.node.Post(c.ctx, control.Path("warren", "restore", "finish-copy"), request, &report); err != nil {
				return err
			}
			if c.dryRun && isMissing(c.node.Get(c.ctx, control.Path("queues", c.vhost, args[0])+"?columns=name", new(any))) {
				report.Queues = []restore.Status{{State: restore.Missing}}
			}
			for _, q := range report.Queues {
				switch q.State {
				case restore.Missing:
					return &failure{code: exitUnavailable, text: "The stream does not exist",
						precise: notInVHost("Stream", args[0], c.vhost), remedy: partitionHint(c, args[0])}
				case restore.Failed:
					return &failure{code: exitUnavailable, text: "Cannot finish the copy: " + q.Reason}
				default:
				}
			}
			return nil
		},
	}
}
