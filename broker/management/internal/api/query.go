package api

import (
	"fmt"
	"net/url"
	"strconv"
)

// parameter describes a query parameter or a request header.
type parameter struct{ Kind, Text string }

// QueryParameters describes every parameter that a route can declare.
var QueryParameters = map[string]parameter{
	"columns":      {"string", "Comma-separated fields to return. Use dots for nested fields."},
	"sort":         {"string", "Field to sort the list by."},
	"sort_reverse": {"boolean", "Sorts in descending order."},
	"page":         {"integer", "Page number, starting at 1. Without it, the whole list is returned."},
	"page_size":    {"integer", "Items per page: 100 by default, 500 at most. Requires page."},
	"name":         {"string", "Returns only items whose name contains this text. Bindings match by source, destination or routing key. Requires page."},
	"use_regex":    {"boolean", "Treats name as a regular expression."},

	"disable_stats":       {"boolean", "Omits statistics."},
	"enable_queue_totals": {"boolean", "Includes message counts even if disable_stats is set."},
	"lengths_age":         {"integer", "Period to return queue length samples for, in seconds."},
	"lengths_incr":        {"integer", "Interval between queue length samples, in seconds."},
	"msg_rates_age":       {"integer", "Period to return message rate samples for, in seconds."},
	"msg_rates_incr":      {"integer", "Interval between message rate samples, in seconds."},
	"data_rates_age":      {"integer", "Period to return network traffic samples for, in seconds."},
	"data_rates_incr":     {"integer", "Interval between network traffic samples, in seconds."},
	"node_stats_age":      {"integer", "Period to return samples of node statistics for, in seconds."},
	"node_stats_incr":     {"integer", "Interval between samples of node statistics, in seconds."},

	"type":         {"string", "The value offset returns only stored offsets, and writer only publishing IDs."},
	"topic_filter": {"string", "Returns only the topics that match this MQTT topic filter."},

	"vhost":        {"string", "Backs up only the messages of this virtual host."},
	"queue":        {"string", "Limits a search or a backup to the messages of this queue. A backup also requires vhost."},
	"overwrite":    {"boolean", "Replaces existing MQTT state."},
	"copy_from":    {"integer", "Appends one part of a stream that migrate copies. The value is the source offset at which the part starts."},
	"continued":    {"boolean", "With copy_from, marks a part that is not the first of its run. The audit log omits such parts."},
	"links":        {"string", "The value paused stores new and changed shovels and federation upstreams as paused."},
	"server_named": {"string", "The value true imports server-named queues instead of ignoring them."},
	"node":         {"string", "Applies the change only to this node."},

	"delete_non_durable": {"boolean", "Removes a node even if its non-durable queues have messages."},
	"wait":               {"boolean", "If false, responds without waiting until the removed node's replicas are rebuilt."},

	"if-empty":  {"boolean", "Deletes the queue only if it has no messages."},
	"if-unused": {"boolean", "Deletes a queue only if it has no consumers, and an exchange only if it is not the source of any binding."},
	"force":     {"boolean", "Removes a node even if it seems to be running or messages would be lost. Has no effect when deleting a queue."},
	"exact":     {"boolean", "If true, the export also has the argument types and other state that only Warren imports."},
	"download":  {"string", "File name under which a browser saves the response."},
	"watch":     {"array", "Path of this API to watch. Repeat the parameter for up to 16 paths."},
	"interval":  {"integer", "Interval between checks for changes, in seconds. The default is 1."},
	"X-Reason":  {"string", "Reason that is sent to the client when its connection is closed."},

	"after":    {"integer", "Returns only messages or log lines after this number. Use the next field of the previous response."},
	"lines":    {"integer", "Maximum number of log lines: 50 by default, 10,000 at most."},
	"limit":    {"integer", "Maximum number of messages: 50 by default, 500 at most."},
	"truncate": {"integer", "Maximum number of bytes to return of each payload. The default is 4096."},
	"state": {"string", "unacknowledged returns only delivered messages that are not yet acknowledged. " +
		"dead_lettered returns the dead-lettered messages that their target queues have not accepted yet."},
	"encoding":    {"string", "Payload encoding: auto or base64."},
	"routing_key": {"string", "A routing key, which may be empty. A list of messages returns only those with this key."},
	"properties":  {"string", "The properties of a message, including its headers, as a JSON object."},
	"header":      {"string", "Returns only messages that have this header. Use name=value to match its value too, which a search of a virtual host requires."},
	"text":        {"string", "Returns only messages whose payload contains this text, or audit events that contain it."},

	"message_id":     {"string", "Finds only messages with this message ID."},
	"correlation_id": {"string", "Finds only messages with this correlation ID."},
}

// QueryNumber parses an integer parameter in the range [0, most], or returns fallback if the parameter is absent. If the
// value is invalid, the second result gives the reason.
func QueryNumber(query url.Values, name string, fallback, most uint64) (uint64, string) {
	if !query.Has(name) {
		return fallback, ""
	}
	n, err := strconv.ParseUint(query.Get(name), 10, 64)
	if err != nil || n > most {
		return 0, fmt.Sprintf("%s must be a whole number from 0 to %d", name, most)
	}
	return n, ""
}
