package ctl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

const (
	amqp10Columns = `pid name container_id node vhost user state protocol auth_mechanism host port peer_host peer_port frame_max timeout
		ssl ssl_protocol ssl_key_exchange ssl_cipher ssl_hash peer_cert_subject peer_cert_issuer peer_cert_validity
		recv_oct recv_cnt send_oct send_cnt`
	stompColumns = `conn_name connection connection_state session_id channel version implicit_connect auth_login auth_mechanism
		peer_addr host port peer_host peer_port protocol channels channel_max frame_max client_properties
		ssl ssl_protocol ssl_key_exchange ssl_cipher ssl_hash`
	mqttColumns = `pid protocol host port peer_host peer_port ssl ssl_protocol ssl_key_exchange ssl_cipher ssl_hash vhost user
		client_id conn_name user_property connection_state ssl_login_name recv_cnt recv_oct send_cnt send_oct send_pend
		clean_sess will_msg retainer_pid exchange prefetch messages_unconfirmed messages_unacknowledged`
	// extraMQTTColumns are specific to Warren. To match RabbitMQ's output, --verbose omits them.
	extraMQTTColumns = "node subscriptions messages_dropped"

	mqttColumnsHelp = "`will_msg` is `true` for a client that has a will, and `retainer_pid` is always empty. " +
		"`messages_dropped` counts the QoS 0 messages that were dropped because the client read too slowly."
)

// protocolConnectionCommands returns the commands that list connections by protocol. The columns match RabbitMQ's plugin commands.
func protocolConnectionCommands() []*command {
	return append(sessionCommands(),
		protocolListing{
			name: "list_amqp10_connections", title: "AMQP 1.0", protocols: []string{"AMQP", "Web AMQP"}, version: "1-0", shape: shapeAMQP10,
			defaults: "container_id name", verbose: amqp10Columns, extra: "client_properties connected_at", long: "Connections over WebSocket are included.",
		}.command(),
		protocolListing{
			name: "list_stomp_connections", title: "STOMP", protocols: []string{"STOMP", "Web STOMP"}, shape: shapeSTOMP,
			defaults: "session_id conn_name", verbose: stompColumns, extra: "node user vhost", long: "Connections over WebSocket are included.",
		}.command(),
		protocolListing{
			name: "list_mqtt_connections", title: "MQTT", protocols: []string{"MQTT"}, shape: shapeMQTT,
			defaults: "client_id conn_name", verbose: mqttColumns, extra: extraMQTTColumns,
			long: "For connections over WebSocket, use `list_web_mqtt_connections`. " + mqttColumnsHelp,
		}.command(),
		protocolListing{
			name: "list_web_mqtt_connections", title: "Web MQTT", protocols: []string{"Web MQTT"}, shape: shapeMQTT,
			defaults: "client_id conn_name", verbose: mqttColumns, extra: extraMQTTColumns, long: mqttColumnsHelp,
		}.command(),
	)
}

type protocolListing struct {
	name, title, long        string
	protocols                []string // protocol names as the HTTP API reports them, without the version
	version                  string   // empty matches any version
	defaults, verbose, extra string   // lists of column names
	shape                    func(r row, protocol, version string)
}

func (p protocolListing) command() *command {
	l := listing{
		path: at("connections"), defaults: columns(p.defaults), banner: bannerFunc("Listing "+p.title+" connections ...", nil),
		query: columnsQuery("name node state protocol protocol_details client_properties peer_host", nil),
		from:  map[string]string{"conn_name": "name", "connection_state": "state"},
		keep: func(_ *call, r row) bool {
			full, _ := r["protocol"].(string)
			protocol, version, ok := strings.CutLast(full, " ")
			if !ok || !slices.Contains(p.protocols, protocol) || (p.version != "" && p.version != version) {
				return false
			}
			details, _ := r["protocol_details"].(map[string]any)
			maps.Copy(r, details)
			p.shape(r, protocol, version)
			return true
		},
	}
	var verbose bool
	cmd := l.lists(command{
		use: p.name + " [--verbose] [--no-table-headers] [<column> ...]", short: "Lists the " + p.title + " connections on all nodes", long: p.long,
		section: connections, tools: inBoth, columns: columns(p.verbose + " " + p.extra),
		flags: func(f *pflag.FlagSet) { f.BoolVarP(&verbose, "verbose", "V", false, "show all of RabbitMQ's columns") },
	})
	cmd.run = func(c *call, args []string) error {
		if verbose {
			args = columns(p.verbose)
		}
		return l.run(c, args)
	}
	return cmd
}

// erlangValue is a column value with two forms: Erlang syntax for tables, as in RabbitMQ, and a plain value for JSON output.
type erlangValue struct {
	text string
	json any
}

func (v erlangValue) String() string               { return v.text }
func (v erlangValue) MarshalJSON() ([]byte, error) { return encode(v.json) }

var undefined = erlangValue{"undefined", "undefined"}

func shapeAMQP10(r row, _, _ string) { r["pid"] = pid(r["node"], r["name"]) }

func shapeSTOMP(r row, protocol, version string) {
	r["connection"], r["channel"] = pid(r["node"], r["name"]), pid(r["node"], fmt.Sprint(r["name"], " (1)"))
	r["peer_addr"], r["version"] = r["peer_host"], erlangValue{strconv.Quote(version), version}
	r["protocol"] = erlangValue{"{'" + protocol + "', 0}", []any{protocol, 0}} // RabbitMQ always shows the version as 0 here
	if id, ok := r["session_id"].(string); ok {
		r["session_id"] = erlangValue{strconv.Quote(id), id}
	}
	for _, column := range columns("ssl_protocol ssl_key_exchange ssl_cipher ssl_hash") {
		r[column] = cmp.Or(r[column], any(undefined))
	}
}

func shapeMQTT(r row, protocol, version string) {
	numbers := map[string]string{"3-1": "3,1,0", "3-1-1": "3,1,1", "5-0": "5, 0"}[version]
	r["protocol"] = erlangValue{fmt.Sprintf("{'%s', {%s}}", protocol, numbers), []any{protocol, json.RawMessage("[" + numbers + "]")}}
	r["pid"] = pid(r["node"], r["name"])

	properties, _ := r["client_properties"].(map[string]any)
	user, _ := properties["user_property"].(map[string]any)
	pairs, texts := []any{}, []string{}
	for _, name := range slices.Sorted(maps.Keys(user)) {
		pairs, texts = append(pairs, []any{name, user[name]}), append(texts, "{"+term(name)+", "+cell(user[name])+"}")
	}
	r["client_id"], r["user_property"] = properties["client_id"], erlangValue{"[" + strings.Join(texts, ", ") + "]", pairs}
	if r["will_msg"] == false {
		r["will_msg"] = undefined
	}
	r["ssl_login_name"] = cmp.Or(r["ssl_login_name"], "none")
}

// sessionCommands returns the commands that list the sessions and links of AMQP 1.0 connections.
func sessionCommands() []*command {
	const directions = "The client publishes on an `incoming` link and consumes on an `outgoing` link."
	sessions := listing{
		defaults: columns("connection channel_number incoming_links outgoing_links outgoing_unsettled_deliveries"),
		banner:   bannerFunc("Listing AMQP 1.0 sessions ...", nil),
		fetch:    amqp10Sessions,
		shape: func(r row) {
			for _, column := range columns("incoming_links outgoing_links") {
				links, _ := r[column].([]any)
				r[column] = float64(len(links))
			}
		},
	}
	links := listing{
		defaults: columns("connection channel_number link_name direction address credit"),
		banner:   bannerFunc("Listing AMQP 1.0 links ...", nil),
		fetch:    amqp10Links,
	}
	return []*command{
		sessions.lists(command{
			use: "list_amqp10_sessions [--no-table-headers] [<column> ...]", short: "Lists the sessions of all AMQP 1.0 connections",
			long: "`incoming_links` and `outgoing_links` are counts. " + directions, section: connections, tools: inBoth,
			columns: columns(`connection container_id vhost user node channel_number handle_max next_incoming_id incoming_window next_outgoing_id
				remote_incoming_window remote_outgoing_window outgoing_unsettled_deliveries incoming_links outgoing_links`),
		}),
		links.lists(command{
			use: "list_amqp10_links [--no-table-headers] [<column> ...]", short: "Lists the links of all AMQP 1.0 connections",
			long: directions, section: connections, tools: inBoth,
			columns: columns(`connection container_id vhost user node channel_number handle link_name direction address queue_name
				snd_settle_mode max_message_size delivery_count credit unconfirmed_messages filter`),
		}),
	}
}

// amqp10Sessions returns one row per session. The row includes the columns of the session's connection.
func amqp10Sessions(c *call) (all []row, err error) {
	var found []row
	if err := c.node.Get(c.ctx, control.Path("connections")+"?columns=name,protocol,container_id,vhost,user,node", &found); err != nil {
		return nil, err
	}
	for _, connection := range found {
		if !strings.HasSuffix(fmt.Sprint(connection["protocol"]), "AMQP 1-0") {
			continue
		}
		var sessions []row
		err := c.node.Get(c.ctx, control.Path("connections", fmt.Sprint(connection["name"]), "sessions"), &sessions)
		if err != nil && !isMissing(err) { // the connection may have closed in the meantime
			return nil, err
		}
		for _, s := range sessions {
			maps.Copy(s, connection)
			s["connection"] = connection["name"]
			all = append(all, s)
		}
	}
	return all, nil
}

// amqp10Links returns one row per link. The row includes the columns of the link's session and connection.
func amqp10Links(c *call) (all []row, err error) {
	sessions, err := amqp10Sessions(c)
	for _, s := range sessions {
		for _, direction := range columns("incoming outgoing") {
			links, _ := s[direction+"_links"].([]any)
			for _, link := range links {
				fields, _ := link.(map[string]any)
				r := maps.Clone(s)
				maps.Copy(r, fields)
				r["direction"], r["address"] = direction, r["target_address"]
				if direction == "outgoing" {
					r["address"], r["snd_settle_mode"] = r["source_address"], "unsettled"
					if r["send_settled"] == true {
						r["snd_settle_mode"] = "settled"
					}
				}
				all = append(all, r)
			}
		}
	}
	return all, err
}
