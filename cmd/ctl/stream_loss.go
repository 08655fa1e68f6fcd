package ctl

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/ctl/internal/discard"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/standby"
)

func giveUpStreamMessages() *command {
	var force bool
	return &command{
		use: "give_up_stream_messages <stream> [--force] [--vhost <vhost>]", minArgs: 1, maxArgs: 1, section: streams, tools: inCtl | inStreams,
		alias: "give_up_messages",
		short: "Lists or gives up the messages of a stream or queue that no replica can serve",
		long: "Consumers wait at messages whose segment file is absent, unreadable or corrupt on every replica. Without --force, the command " +
			"only lists those messages. Try to put an intact copy of each file back first.\n\n" +
			"With --force, the stream continues without the messages, and consumers skip them. The intact parts of a corrupt file stay. " +
			"If you put a file back later, its messages return at their offsets.\n\n" +
			"The command also covers unreadable or corrupt log entries, which hold the messages of queues and the newest messages of " +
			"streams. Those messages cannot return. Its other name is give_up_messages.",
		flags: func(f *pflag.FlagSet) { f.BoolVar(&force, "force", false, "remove the messages from the stream") },
		run:   func(c *call, args []string) error { return giveUp(c, args[0], force) },
	}
}

func giveUp(c *call, stream string, force bool) (err error) {
	var files []health.UnavailableFile
	if force {
		c.out.banner("Giving up the stream's unavailable messages ...")
		err = c.node.Post(c.ctx, streamPath(c, stream, "unavailable", "give-up"), nil, &files)
	} else {
		c.out.banner("Listing the stream's unavailable messages ...")
		err = c.node.Get(c.ctx, streamPath(c, stream, "unavailable"), &files)
	}
	if err != nil {
		return streamFailure(c, err, stream)
	}
	rows, messages, silent := make([]row, len(files)), uint64(0), []string(nil)
	for i, f := range files {
		messages, silent = messages+f.Messages, append(silent, f.WaitingFor...)
		rows[i] = row{
			"file": f.File, "condition": f.Condition, "messages": f.Messages, "offsets": f.OffsetsText(),
			"waiting_for": strings.Join(f.WaitingFor, " "),
		}
	}
	if len(files) > 0 && !force {
		c.out.warn("Nothing was changed. With --force, consumers skip these messages.")
	}
	if slices.ContainsFunc(files, func(f health.UnavailableFile) bool { return f.LogEntry != 0 }) {
		c.out.warn("Messages in the log (*.seg) cannot return once they are given up.")
	}
	if slices.ContainsFunc(files, func(f health.UnavailableFile) bool { return !f.Returnable && f.LogEntry == 0 }) {
		c.out.warn("The cluster's upgrade is not finished. Messages that are given up now cannot return, even if you put their file back.")
	}
	if len(files) > 0 {
		copies := "none readable; nodes that did not respond: " + cmp.Or(strings.Join(slices.Compact(slices.Sorted(slices.Values(silent))), ", "), "none")
		c.out.warn(discard.Describe("--force gives up unavailable messages", copies, discard.Queue{Name: stream, VHost: c.vhost, Messages: &messages}))
		// The hint is optional, and needs a tag that the user may not have.
		if s, err := standbyStatus(c.ctx, c); err == nil && s.Role == rolePrimary && s.State != standby.Diverged {
			c.out.warn(health.LossRemedy(s.KeepsLosses))
		}
	}
	return c.out.rows(columns("file condition messages offsets waiting_for"), rows)
}
