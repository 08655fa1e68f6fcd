package ctl

import (
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// streamCommands returns the commands of RabbitMQ's stream plugin, and Warren's commands for stored offsets.
func streamCommands() []*command {
	return slices.Concat(streamListings(), superStreamCommands(), []*command{
		listStreamTracking(), listStreamOffsets(), resetOffset(), deleteStreamOffset(), activateStreamConsumer(),
	})
}

// streamPath returns the path of a route of one stream.
func (c *call) streamPath(stream string, rest ...string) string {
	return control.Path(append([]string{"warren", "streams", c.vhost, stream}, rest...)...)
}

// streamFailure replaces the API's generic text for a missing stream.
func (c *call) streamFailure(err error, stream string) error {
	if r, ok := errors.AsType[*control.Refusal](err); ok && r.Code == http.StatusNotFound && r.Reason == "Not Found" {
		return &failure{code: exitUnavailable, text: "The stream does not exist", remedy: c.partitionHint(stream)}
	}
	return err
}

// consumerName holds the flags that select a named consumer or a consumer group.
type consumerName struct{ stream, reference string }

func (n *consumerName) flags(f *pflag.FlagSet) {
	f.StringVar(&n.stream, "stream", "", "name of the stream")
	f.StringVar(&n.reference, "reference", "", "name of the consumer or consumer group")
}

func (n *consumerName) check() error {
	if n.stream == "" || n.reference == "" {
		return misuse("not enough arguments.")
	}
	return nil
}

// trackingRows returns a stream's stored offsets and publishing IDs. kind is "offset", "writer" or "all".
func (c *call) trackingRows(stream, kind string) (rows []row, err error) {
	var tracking struct { // a float64 would round large publishing IDs
		Offsets map[string]int64
		Writers map[string]uint64
	}
	err = c.node.Get(c.ctx, c.streamPath(stream, "tracking")+"?type="+kind, &tracking)
	for _, name := range slices.Sorted(maps.Keys(tracking.Offsets)) {
		rows = append(rows, row{"type": "offset", "name": name, "tracking_value": tracking.Offsets[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(tracking.Writers)) {
		rows = append(rows, row{"type": "writer", "name": name, "tracking_value": tracking.Writers[name]})
	}
	return rows, c.streamFailure(err, stream)
}

// printTrackingStatus implements stream_status --tracking.
func (c *call) printTrackingStatus(stream string) error {
	rows, err := c.trackingRows(stream, "all")
	if err != nil {
		return err
	}
	for _, r := range rows {
		r["reference"], r["value"] = r["name"], r["tracking_value"]
		if r["type"] == "writer" {
			r["type"] = "sequence"
		}
	}
	return c.rows(columns("type reference value"), rows)
}

func listStreamTracking() *command {
	var all, offset, writer bool
	return &command{
		use: "list_stream_tracking <stream> [--all | --offset | --writer] [--vhost <vhost>]", minArgs: 1, maxArgs: 1,
		section: streams, tools: inStreams, format: "pretty_table", short: "Lists the stored offsets and publishing IDs of a stream",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&all, "all", false, "list both offsets and publishing IDs (the default)")
			f.BoolVar(&offset, "offset", false, "list only the stored offsets of named consumers")
			f.BoolVar(&writer, "writer", false, "list only the highest publishing IDs of named publishers")
		},
		run: func(c *call, args []string) error {
			kind := "all"
			switch {
			case (all && (offset || writer)) || (offset && writer):
				return misuse("Specify only one of --all, --offset, --writer.")
			case offset:
				kind = "offset"
			case writer:
				kind = "writer"
			}
			c.banner("Listing tracking information for stream %s ...", args[0])
			rows, err := c.trackingRows(args[0], kind)
			if err != nil {
				return err
			}
			return c.rows(columns("type name tracking_value"), rows)
		},
	}
}

func listStreamOffsets() *command {
	return &command{
		use: "list_stream_offsets <stream> [--vhost <vhost>]", minArgs: 1, maxArgs: 1, section: streams, tools: inStreams,
		short: "Lists the named consumers of a stream with their stored offset and lag", format: "pretty_table",
		long: "The list covers all protocols, and includes consumers that are not connected. The lag is the number of messages after the stored offset. " +
			"It counts only retained messages, not those that retention removed before the consumer read them.",
		run: func(c *call, args []string) error {
			c.banner("Listing named consumers of stream %s ...", args[0])
			var rows []row
			if err := c.node.Get(c.ctx, c.streamPath(args[0], "offsets"), &rows); err != nil {
				return c.streamFailure(err, args[0])
			}
			return c.rows(columns("name offset lag"), rows)
		},
	}
}

const stopConsumerFirst = "Stop the consumer first, because a running consumer stores its offset again."

func resetOffset() *command {
	var n consumerName
	var offset int64
	return &command{
		use: "reset_offset --stream <stream> --reference <reference> [--offset <offset>] [--vhost <vhost>]", section: streams, tools: inStreams,
		short: "Resets the stored offset of a named stream consumer",
		long: "As in RabbitMQ, the new offset is 0. A consumer resumes after its stored offset, so use `--offset=-1` to include the first message. " +
			stopConsumerFirst,
		flags: func(f *pflag.FlagSet) {
			n.flags(f)
			f.Int64Var(&offset, "offset", 0, "the last offset that counts as processed")
		},
		run: func(c *call, _ []string) error {
			if err := n.check(); err != nil {
				return err
			}
			c.banner("Resetting stored offset ...")
			_, err := c.node.Put(c.ctx, c.streamPath(n.stream, "offsets", n.reference), row{"offset": offset})
			if c.terse() {
				return c.succeeded(c.streamFailure(err, n.stream))
			}
			return c.finished(c.streamFailure(err, n.stream), "Done")
		},
	}
}

func deleteStreamOffset() *command {
	var n consumerName
	return &command{
		use: "delete_stream_offset --stream <stream> --reference <reference> [--vhost <vhost>]", section: streams, tools: inStreams, flags: n.flags,
		short: "Deletes the stored offset of a named stream consumer",
		long:  "The next consumer with that name starts where it asks to. " + stopConsumerFirst,
		run: func(c *call, _ []string) error {
			if err := n.check(); err != nil {
				return err
			}
			c.banner("Deleting stored offset ...")
			return c.succeeded(c.streamFailure(c.node.Delete(c.ctx, c.streamPath(n.stream, "offsets", n.reference), ""), n.stream))
		},
	}
}

func activateStreamConsumer() *command {
	var n consumerName
	return &command{
		use: "activate_stream_consumer --stream <stream> --reference <reference> [--vhost <vhost>]", section: streams, tools: inCtl | inStreams,
		short: "Repeats the election in a group of single active consumers", flags: n.flags,
		run: func(c *call, _ []string) error {
			if err := n.check(); err != nil {
				return err
			}
			c.banner("Activating a consumer in the group ...")
			err := c.node.Send(c.ctx, http.MethodPost, c.streamPath(n.stream, "groups", n.reference, "activate"), row{})
			return c.finished(c.streamFailure(err, n.stream), "OK")
		},
	}
}

// finished prints the result of a change, unless the change has failed or was a dry run.
func (c *call) finished(err error, format string, args ...any) error {
	if err != nil || c.dryRun {
		return err
	}
	return c.result(format, args...)
}
