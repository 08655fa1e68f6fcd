package ctl

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/errcode"
)

// streamCommands returns the commands of RabbitMQ's stream plugin, and Warren's commands for stored offsets.
func streamCommands() []*command {
	return slices.Concat(streamListings(), superStreamCommands(), []*command{
		listStreamTracking(), listStreamOffsets(), resetOffset(), deleteStreamOffset(), activateStreamConsumer(), giveUpStreamMessages(),
		finishStreamCopy(), restoreStreamsCommand(), claimObjectsCommand(),
	})
}

// streamPath returns the path of a route of one stream.
func streamPath(c *call, stream string, rest ...string) string {
	return control.Path(append([]string{"warren", "streams", c.vhost, stream}, rest...)...)
}

// streamFailure replaces the API's generic text for a missing stream.
func streamFailure(c *call, err error, stream string) error {
	if isMissingInPath(err) {
		return &failure{code: exitUnavailable, text: "The stream does not exist", precise: describeMissing(err), remedy: partitionHint(c, stream)}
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
func trackingRows(c *call, stream, kind string) (rows []row, err error) {
	var tracking struct { // a float64 would round large publishing IDs
		Offsets map[string]int64
		Writers map[string]uint64
	}
	err = c.node.Get(c.ctx, streamPath(c, stream, "tracking")+"?type="+kind, &tracking)
	for _, name := range slices.Sorted(maps.Keys(tracking.Offsets)) {
		rows = append(rows, row{"type": "offset", "name": name, "tracking_value": tracking.Offsets[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(tracking.Writers)) {
		rows = append(rows, row{"type": "writer", "name": name, "tracking_value": tracking.Writers[name]})
	}
	return rows, streamFailure(c, err, stream)
}

// printTrackingStatus implements stream_status --tracking.
func printTrackingStatus(c *call, stream string) error {
	rows, err := trackingRows(c, stream, "all")
	if err != nil {
		return err
	}
	for _, r := range rows {
		r["reference"], r["value"] = r["name"], r["tracking_value"]
		if r["type"] == "writer" {
			r["type"] = "sequence"
		}
	}
	return c.out.rows(columns("type reference value"), rows)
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
			c.out.banner("Listing tracking information for stream %s ...", args[0])
			rows, err := trackingRows(c, args[0], kind)
			if err != nil {
				return err
			}
			return c.out.rows(columns("type name tracking_value"), rows)
		},
	}
}

func listStreamOffsets() *command {
	return &command{
		use: "list_stream_offsets <stream> [--vhost <vhost>]", minArgs: 1, maxArgs: 1, section: streams, tools: inStreams,
		short: "Lists the named consumers of a stream with their stored offset and lag", format: "pretty_table",
		long: "The list covers all protocols, and includes consumers that are not connected. The lag is the number of messages after the stored offset. " +
			"It counts only retained messages. The column `missed` counts the messages after the stored offset that retention has removed. " +
			"The formatters `table` and `csv` omit that column.",
		run: func(c *call, args []string) error {
			c.out.banner("Listing named consumers of stream %s ...", args[0])
			var rows []row
			if err := c.node.Get(c.ctx, streamPath(c, args[0], "offsets"), &rows); err != nil {
				return streamFailure(c, err, args[0])
			}
			if f := c.out.formatted(); f == "table" || f == "string" || f == "csv" { // scripts read these columns by position
				return c.out.rows(columns("name offset lag"), rows)
			}
			return c.out.rows(columns("name offset lag missed"), rows)
		},
	}
}

const stopConsumerFirst = "Stop the consumer first, because a running consumer stores its offset again."

func resetOffset() *command {
	var n consumerName
	var offset int64
	var since string
	return &command{
		use:     "reset_offset --stream <stream> --reference <reference> [--offset <offset> | --time <time>] [--vhost <vhost>]",
		section: streams, tools: inStreams,
		short: "Resets the stored offset of a named stream consumer",
		long: "As in RabbitMQ, the new offset is 0. A consumer resumes after its stored offset, so use `--offset=-1` to include the first message. " +
			stopConsumerFirst,
		flags: func(f *pflag.FlagSet) {
			n.flags(f)
			f.Int64Var(&offset, "offset", 0, "the last offset that counts as processed")
			f.StringVar(&since, "time", "", "resume at the first message stored at or after this time, such as 2026-05-01T08:00:00Z")
		},
		run: func(c *call, _ []string) error {
			if err := n.check(); err != nil {
				return err
			}
			if c.changed("time") {
				next, err := offsetAtTime(c, n.stream, since)
				if err != nil {
					return err
				}
				offset = next - 1
			}
			c.out.banner("Resetting stored offset ...")
			_, err := c.node.Put(c.ctx, streamPath(c, n.stream, "offsets", n.reference), row{"offset": offset})
			if c.out.terse() {
				return c.succeeded(streamFailure(c, err, n.stream))
			}
			return c.finished(streamFailure(c, err, n.stream), "Done")
		},
	}
}

// offsetAtTime returns the offset at which a consumer would start for the value of --time.
func offsetAtTime(c *call, stream, text string) (int64, error) {
	at, err := time.Parse(time.RFC3339, text)
	switch {
	case c.changed("offset"):
		return 0, misuse("--offset cannot be combined with --time")
	case err != nil:
		return 0, misuse("--time must be a time with a zone, such as 2026-05-01T08:00:00Z")
	}
	var found struct{ Offset int64 }
	err = c.node.Get(c.ctx, streamPath(c, stream, "seek")+"?time="+strconv.FormatInt(max(at.UnixMilli(), 0), 10), &found)
	return found.Offset, streamFailure(c, err, stream)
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
			c.out.banner("Deleting stored offset ...")
			return c.succeeded(streamFailure(c, c.node.Delete(c.ctx, streamPath(c, n.stream, "offsets", n.reference), ""), n.stream))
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
			c.out.banner("Activating a consumer in the group ...")
			err := c.node.Send(c.ctx, http.MethodPost, streamPath(c, n.stream, "groups", n.reference, "activate"), row{})
			if hasCode(err, errcode.NotFound) {
				return n.noGroup(c)
			}
			return c.finished(streamFailure(c, err, n.stream), "OK")
		},
	}
}

const (
	streamConnectionColumns = `conn_name pid node port peer_port host peer_cert_issuer peer_cert_subject peer_cert_validity peer_host user vhost
		subscriptions ssl ssl_cipher ssl_hash ssl_key_exchange ssl_protocol connection_state auth_mechanism heartbeat frame_max client_properties connected_at`
	streamConsumerColumns  = "subscription_id stream messages_consumed offset offset_lag credits active activity_status properties"
	streamPublisherColumns = "publisher_id stream reference messages_published messages_confirmed messages_errored"
	streamGroupColumns     = "stream reference partition_index consumers"
	groupMemberColumns     = "subscription_id connection_name state"
)

// streamListings returns the commands that list the clients of the stream protocol, with RabbitMQ's columns.
func streamListings() []*command {
	var group consumerName
	return []*command{
		listsStreams(listing{
			fetch: streamConnections, defaults: columns("node conn_name"), banner: bannerFunc("Listing stream connections ...", nil),
			from: map[string]string{"conn_name": "name", "connection_state": "state", "heartbeat": "timeout"},
		}, command{
			use: "list_stream_connections", short: "Lists the stream protocol connections on all nodes", columns: columns(streamConnectionColumns),
		}),
		listsStreams(listing{
			path: streamClients("consumers"), defaults: columns(streamConsumerColumns), banner: bannerFunc("Listing stream consumers ...", nil),
			from: map[string]string{"messages_consumed": "consumed"}, shape: shapeStreamClient,
		}, command{
			use: "list_stream_consumers [--vhost <vhost>]", short: "Lists the stream protocol consumers in a virtual host",
			columns: columns("connection_pid node " + streamConsumerColumns),
		}),
		listsStreams(listing{
			path: streamClients("publishers"), defaults: columns(streamPublisherColumns), banner: bannerFunc("Listing stream publishers ...", nil),
			from:  map[string]string{"messages_published": "published", "messages_confirmed": "confirmed", "messages_errored": "errored"},
			shape: shapeStreamClient,
		}, command{
			use: "list_stream_publishers [--vhost <vhost>]", short: "Lists the stream protocol publishers in a virtual host",
			long: "A sub-batch counts as one message.", columns: columns("connection_pid node " + streamPublisherColumns),
		}),
		listsStreams(listing{
			path:     func(c *call, _ []string) []string { return []string{"warren", "streams", c.vhost, "groups"} },
			defaults: columns(streamGroupColumns), banner: bannerFunc("Listing stream consumer groups ...", nil),
			shape: func(r row) {
				members, _ := r["members"].([]any)
				r["consumers"] = len(members)
			},
		}, command{
			use: "list_stream_consumer_groups [--vhost <vhost>]", short: "Lists the groups of single active stream consumers in a virtual host",
			columns: columns(streamGroupColumns),
		}),
		listsStreams(listing{
			fetch: group.members, defaults: columns(groupMemberColumns), banner: bannerFunc("Listing group consumers ...", nil),
			shape: func(r row) {
				r["state"] = "waiting (connected)"
				if r["active"] == true {
					r["state"] = "active (connected)"
				}
			},
		}, command{
			use:   "list_stream_group_consumers --stream <stream> --reference <reference> [--vhost <vhost>]",
			short: "Lists the members of a group of single active stream consumers", columns: columns(groupMemberColumns), flags: group.flags,
		}),
	}
}

// listsStreams is like listing.lists, and adds what the stream plugin's listings have in common.
func listsStreams(l listing, base command) *command {
	var verbose bool
	cmd := l.lists(base)
	cmd.use += " [--verbose] [<column> ...]"
	cmd.section, cmd.tools, cmd.format = streams, inBoth|inStreams, "pretty_table"
	cmd.flags = func(f *pflag.FlagSet) {
		f.BoolVarP(&verbose, "verbose", "V", false, "show all columns")
		if base.flags != nil {
			base.flags(f)
		}
	}
	cmd.run = func(c *call, args []string) error {
		if verbose {
			args = base.columns
		}
		return l.run(c, args)
	}
	return cmd
}

func streamClients(kind string) func(*call, []string) []string {
	return func(c *call, _ []string) []string { return []string{"stream", kind, c.vhost} }
}

func shapeStreamClient(r row) {
	stream, _ := r["queue"].(map[string]any)
	connection, _ := r["connection_details"].(map[string]any)
	r["stream"], r["node"], r["connection_pid"] = stream["name"], connection["node"], pid(connection["node"], connection["name"])
}

func streamConnections(c *call) (rows []row, err error) {
	if err := c.node.Get(c.ctx, control.Path("stream", "connections"), &rows); err != nil {
		return nil, err
	}
	var consumers []row
	if err := c.node.Get(c.ctx, control.Path("stream", "consumers")+"?columns=connection_details", &consumers); err != nil {
		return nil, err
	}
	subscriptions := make(map[any]int)
	for _, r := range consumers {
		shapeStreamClient(r)
		subscriptions[r["connection_pid"]]++
	}
	for _, r := range rows {
		r["pid"] = pid(r["node"], r["name"])
		r["subscriptions"] = subscriptions[r["pid"]]
	}
	return rows, nil
}

type streamGroup struct {
	Reference string
	Members   []row
}

func (n *consumerName) noGroup(c *call) *failure {
	return &failure{code: exitUnavailable, text: "The group does not exist",
		precise: fmt.Sprintf("Stream '%s' in vhost '%s' has no consumer group '%s'", n.stream, c.vhost, n.reference)}
}

// members returns the members of the selected group.
func (n *consumerName) members(c *call) ([]row, error) {
	if err := n.check(); err != nil {
		return nil, err
	}
	var groups []streamGroup
	noGroup := n.noGroup(c)
	switch err := c.node.Get(c.ctx, streamPath(c, n.stream, "groups"), &groups); {
	case isMissing(err):
		noGroup.precise, noGroup.remedy = describeMissing(err), partitionHint(c, n.stream)
	case err != nil:
		return nil, err
	}
	i := slices.IndexFunc(groups, func(g streamGroup) bool { return g.Reference == n.reference })
	if i < 0 {
		return nil, noGroup
	}
	return groups[i].Members, nil
}
