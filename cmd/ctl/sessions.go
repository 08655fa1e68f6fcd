package ctl

import (
	"fmt"
	"maps"
	"strings"

	"github.com/warrenmq/warren/cmd/control"
)

// sessionCommands returns the commands that list the sessions and links of AMQP 1.0 connections.
func sessionCommands() []*command {
	const directions = "The client publishes on an `incoming` link and consumes on an `outgoing` link."
	sessions := listing{
		defaults: columns("connection channel_number incoming_links outgoing_links outgoing_unsettled_deliveries"),
		banner:   bannerFunc("Listing AMQP 1.0 sessions ...", nil),
		fetch:    (*call).amqp10Sessions,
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
		fetch:    (*call).amqp10Links,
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
func (c *call) amqp10Sessions() (all []row, err error) {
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
func (c *call) amqp10Links() (all []row, err error) {
	sessions, err := c.amqp10Sessions()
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
