package ctl

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// liveCommands returns the commands that list runtime state, such as connections and consumers.
func liveCommands() []*command {
	return []*command{
		listQueues(),
		listing{
			path: inVHost("queues"), defaults: columns("name"), banner: bannerFunc("Listing unresponsive queues for vhost %s ...", itsVHost),
			query: columnsQuery("vhost state messages", nil),
			keep: func(c *call, r row) bool {
				return !inOtherVHost(r["vhost"], c.vhost) && (r["state"] == "down" || r["messages"] == nil)
			},
		}.lists(command{
			use:   "list_unresponsive_queues [--local] [--queue-timeout <seconds>] [<column> ...] [--no-table-headers]",
			short: "Lists the queues that are down or do not respond", section: queues, tools: inBoth, columns: columns("name durable auto_delete arguments"),
			flags: func(f *pflag.FlagSet) {
				f.Bool("local", false, "ignored; queues on all nodes are checked")
				f.Int("queue-timeout", 15, "ignored; the node uses its normal timeout for listings")
			},
		}),
		listing{
			path: at("connections"), defaults: columns("user peer_host peer_port state"),
			banner: bannerFunc("Listing connections ...", nil), query: columnsQuery("name node", nil),
			shape: func(r row) { r["pid"] = pid(r["node"], r["name"]) },
		}.lists(command{
			use: "list_connections [--no-table-headers] [<column> ...]", short: "Lists the connections on all nodes", section: connections, tools: inBoth,
			long: "Unlike in RabbitMQ, STOMP, MQTT, XMPP and stream connections are included. The `protocol` column tells them apart.",
			columns: columns(`pid name port host peer_port peer_host ssl ssl_protocol ssl_key_exchange ssl_cipher ssl_hash
				peer_cert_subject peer_cert_issuer peer_cert_serial_number peer_cert_validity state blocked_reason channels protocol auth_mechanism
				user vhost container_id timeout frame_max channel_max client_properties recv_oct recv_cnt send_oct send_cnt
				send_pend connected_at node`),
		}),
		listing{
			path: at("channels"), defaults: columns("pid user consumer_count messages_unacknowledged"),
			banner: bannerFunc("Listing channels ...", nil), query: columnsQuery("name node connection_details", nil),
			shape: func(r row) {
				r["pid"], r["connection"] = pid(r["node"], r["name"]), pid(r["node"], nameIn(r["connection_details"]))
			},
		}.lists(command{
			use: "list_channels [--no-table-headers] [<column> ...]", short: "Lists the channels of all connections", section: connections, tools: inBoth,
			columns: columns(`pid connection name number user vhost transactional confirm consumer_count messages_unacknowledged
				messages_uncommitted acks_uncommitted messages_unconfirmed prefetch_count node`),
		}),
		listing{
			path: inVHost("consumers"), defaults: columns("queue_name channel_pid consumer_tag ack_required prefetch_count active arguments"),
			banner: bannerFunc("Listing consumers in vhost %s ...", itsVHost),
			shape: func(r row) {
				r["queue_name"], r["channel_pid"] = nameIn(r["queue"]), channelPID(r)
			},
		}.lists(command{
			use:   "list_consumers [--vhost <vhost>] [--no-table-headers] [<column> ...]",
			short: "Lists the consumers in a virtual host", section: connections, tools: inBoth,
			columns: columns("queue_name channel_pid consumer_tag ack_required prefetch_count active activity_status arguments filter browse"),
		}),
	}
}

// columnsQuery returns a function that builds a ?columns= query for only the needed fields. Fetching all fields of 100,000 queues would
// take gigabytes of memory. "always" lists fields for every query, and madeOf maps each computed column to its API fields.
func columnsQuery(always string, madeOf map[string]string) func(asked []string) string {
	return func(asked []string) string {
		wanted := columns(always)
		for _, column := range asked {
			wanted = append(wanted, cmp.Or(madeOf[column], column))
		}
		return "?columns=" + strings.Join(wanted, ",")
	}
}

// inOtherVHost reports whether a listed queue is outside the requested virtual host. This happens only for a virtual host named "detailed",
// because /api/queues/detailed is a separate endpoint that lists the queues of all virtual hosts.
func inOtherVHost(listed any, requested string) bool {
	return requested == "detailed" && listed != requested
}

func listQueues() *command {
	var online, offline, local bool
	exclusive := make(map[any]row) // exclusive consumers by queue name
	l := listing{
		path: inVHost("queues"), defaults: columns("name messages"),
		query: columnsQuery("vhost name state leader", map[string]string{
			"owner_pid": "owner_pid_details,node", "oldest_message_age": "oldest_ready_at,oldest_unacknowledged_at", "messages_paged_out": "messages,messages_ram",
		}),
		banner: func(c *call, _ []string) {
			c.out.banner("Timeout: %.1f seconds ...\nListing queues for vhost %s ...", c.timeout, c.vhost)
		},
		keep: func(c *call, r row) bool {
			if inOtherVHost(r["vhost"], c.vhost) {
				return false
			}
			name, down := "", r["state"] == "down"
			if local {
				name, _ = c.node.name() // cannot fail, because the name is already cached
			}
			return (online == offline || offline == down) && (!local || r["leader"] == name)
		},
		shape: func(r row) {
			r["pid"], r["oldest_message_age"] = pid(r["leader"], r["name"]), oldestAge(r)
			r["messages_paged_out"], r["move"], r["pinned"] = pagedOut(r), moveSummary(r["move"]), r["pinned"] == true
			if owner := nameIn(r["owner_pid_details"]); owner != nil {
				r["owner_pid"] = pid(r["node"], owner)
			}
			if consumer, has := exclusive[r["name"]]; has {
				r["exclusive_consumer_pid"], r["exclusive_consumer_tag"] = channelPID(consumer), consumer["consumer_tag"]
			}
		},
	}
	cmd := l.lists(command{
		use:   "list_queues [--vhost <vhost>] [--online] [--offline] [--local] [--no-table-headers] [<column>, ...]",
		short: "Lists queues and their properties", section: queues, tools: inBoth,
		columns: columns(`name durable auto_delete arguments policy operator_policy effective_policy_definition pid owner_pid exclusive
			exclusive_consumer_pid exclusive_consumer_tag messages_ready messages_unacknowledged messages messages_ready_ram
			messages_unacknowledged_ram messages_ram messages_paged_out messages_dlx messages_scheduled messages_persistent
			message_bytes message_bytes_ready message_bytes_unacknowledged
			message_bytes_ram message_bytes_persistent head_message_timestamp disk_reads disk_writes consumers consumer_utilisation
			consumer_capacity memory state type leader members online oldest_message_age messages_deduplicated deduplication_ids
			group_key group_keys_owned messages_waiting_for_key message_bytes_local message_bytes_remote group pinned move
			max_unacked unacked_limit_reached fair_key fair_keys messages_unscanned effective_policy_sources`),
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&online, "online", false, "list only queues that have a leader")
			f.BoolVar(&offline, "offline", false, "list only queues that have no leader")
			f.BoolVar(&local, "local", false, "list only queues whose leader is the target node")
		},
	})
	list := cmd.run
	cmd.run = func(c *call, args []string) error {
		if local {
			if _, err := c.node.name(); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(args, func(column string) bool { return strings.Contains(column, "exclusive_consumer_") }) {
			var consumers []row
			if err := c.node.Get(c.ctx, control.Path("consumers", c.vhost), &consumers); err != nil {
				return orMissing(err, noVHost(c.vhost))
			}
			for _, k := range consumers {
				if k["exclusive"] == true {
					exclusive[nameIn(k["queue"])] = k
				}
			}
		}
		return list(c, args)
	}
	return cmd
}

// channelPID returns an Erlang-style process ID for a consumer's channel.
func channelPID(consumer row) any {
	channel, _ := consumer["channel_details"].(map[string]any)
	if channel["name"] == "" { // MQTT and AMQP 1.0 consumers have no channel, so use the connection
		return pid(channel["node"], channel["connection_name"])
	}
	return pid(channel["node"], channel["name"])
}

// pagedOut returns the number of messages paged to disk by a transient queue, or nil if the queue reported no counts. It returns 0 for a
// replicated queue (a row with a leader), which always keeps its messages on disk and never pages.
func pagedOut(r row) any {
	all, hasAll := r["messages"].(float64)
	inMemory, hasInMemory := r["messages_ram"].(float64)
	switch {
	case !hasAll || !hasInMemory:
		return nil
	case r["leader"] != nil:
		return 0.0
	}
	return max(0, all-inMemory)
}

// oldestAge returns the age in seconds of a queue's oldest message, or nil if there is no such message.
func oldestAge(r row) any {
	first := 0.0
	for _, column := range []string{"oldest_ready_at", "oldest_unacknowledged_at"} {
		if at, ok := r[column].(float64); ok && (first == 0 || at < first) {
			first = at
		}
	}
	if first == 0 {
		return nil
	}
	return max(0, time.Since(time.UnixMilli(int64(first))).Truncate(time.Second).Seconds())
}

// nameIn returns the name field of a JSON object.
func nameIn(v any) any {
	m, _ := v.(map[string]any)
	return m["name"]
}

// pid derives a short identifier in the format of an Erlang process ID. The identifier has no spaces, because scripts extract it from a
// table and pass it to close_connection.
func pid(node, name any) any {
	if name == nil {
		return nil
	}
	h := fnv.New64a()
	fmt.Fprint(h, name)
	sum := h.Sum64()
	return fmt.Sprintf("<%v.%d.%d.0>", node, sum>>32, sum&0xffffffff)
}
