package ctl

import (
	"slices"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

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

// members returns the members of the selected group.
func (n *consumerName) members(c *call) ([]row, error) {
	if err := n.check(); err != nil {
		return nil, err
	}
	var groups []streamGroup
	noGroup := &failure{code: exitUnavailable, text: "The group does not exist"}
	switch err := c.node.Get(c.ctx, c.streamPath(n.stream, "groups"), &groups); {
	case isMissing(err):
		noGroup.remedy = c.partitionHint(n.stream)
	case err != nil:
		return nil, err
	}
	i := slices.IndexFunc(groups, func(g streamGroup) bool { return g.Reference == n.reference })
	if i < 0 {
		return nil, noGroup
	}
	return groups[i].Members, nil
}
