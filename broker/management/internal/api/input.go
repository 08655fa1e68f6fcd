package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/internal/dryrun"
)

// harmlessParameters are accepted on every route, because some clients always send them. They cannot change which objects are affected.
var harmlessParameters = strings.Fields("columns sort sort_reverse disable_stats enable_queue_totals auth _ " + Sampling)

// checkInput rejects a request that the handler would misinterpret, such as a change with a query parameter that its route does not
// declare. In the returned request, only array parameters have multiple values. That request is a dry run if its body sets dry_run.
func (x *Endpoint) checkInput(rt *router, w http.ResponseWriter, r *http.Request) (*http.Request, error) {
	query, reason := x.readQuery(r.URL.RawQuery)
	reason = cmp.Or(checkLastSegment(rt, r), reason)
	if reason == "" {
		r, reason = x.checkBody(w, r)
	}
	if reason != "" {
		return nil, BadRequest(reason)
	}
	if r.URL.RawQuery != "" {
		r = r.Clone(r.Context())
		r.URL.RawQuery = query.Encode()
	}
	return r, nil
}

// checkLastSegment refuses a trailing slash that could stand for an empty name. Suppose a script sends DELETE
// /api/topic-permissions/v/u/$EXCHANGE with the variable unset. Without this check, the request would clear the permissions on all
// exchanges.
func checkLastSegment(rt *router, r *http.Request) (reason string) {
	if r.Method != del || !strings.HasSuffix(sentPath(r), "/") {
		return ""
	}
	if narrower, _ := rt.find(sentPath(r) + "name"); narrower != nil && narrower.methods[del] != nil {
		return "the last segment of the path is empty; give a name or remove the trailing slash"
	}
	return ""
}

func (x *Endpoint) readQuery(raw string) (query url.Values, reason string) {
	query, err := url.ParseQuery(raw)
	if err != nil { // refuse a malformed parameter, which URL.Query would silently drop
		return nil, "the query string is malformed; percent-encode its values: " + err.Error()
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		values := slices.Compact(query[name])
		switch {
		case len(values) == 1, QueryParameters[name].Kind == "array":
		case name == "columns":
			values = []string{strings.Join(values, ",")}
		default:
			return nil, fmt.Sprintf("the query parameter %q was given more than once with different values; it takes only one", name)
		}
		if values[0], reason = x.readParameter(name, values[0]); reason != "" {
			return nil, reason
		}
		query[name] = values
	}
	return query, ""
}

// LenientBooleans are RabbitMQ's options for lists. As there, an invalid value means false, because tools send values such as "undefined".
var LenientBooleans = []string{"sort_reverse", "use_regex", "disable_stats", "enable_queue_totals"}

// readParameter validates a query parameter and returns its value in canonical form. GET routes accept unknown and empty parameters,
// because RabbitMQ's tools send them. The exception is the route that lists a queue's messages, which rejects unknown ones. Operators use
// it to see what a filtered deletion would remove, and an ignored, misspelled filter would show the wrong messages.
func (x *Endpoint) readParameter(name, value string) (standard, reason string) {
	if QueryParameters[name].Kind == "boolean" && value != "" && slices.Contains(strings.Fields(x.Query), name) {
		is, err := strconv.ParseBool(value)
		if err != nil && (x.Method != get || !slices.Contains(LenientBooleans, name)) {
			return "", fmt.Sprintf("the query parameter %q must be true or false", name)
		}
		return strconv.FormatBool(is), ""
	}
	if (x.Method == get && x.Query != Browsing) || x.Tag == LoggingIn || slices.Contains(harmlessParameters, name) {
		return value, ""
	}
	known := slices.DeleteFunc(strings.Fields(x.Query), func(name string) bool { return strings.HasPrefix(name, "X-") }) // X- names are headers
	switch {
	case !slices.Contains(known, name):
		return "", fmt.Sprintf("unknown query parameter %q; this route takes %s", name, cmp.Or(strings.Join(known, ", "), "none"))
	case value == "" && x.Method != get:
		return "", fmt.Sprintf("the query parameter %q must not be empty; give a value or omit it", name)
	}
	return value, ""
}

// narrowingFields are body fields that restrict an operation's scope. RabbitMQ-compatible routes normally ignore unknown fields, because
// RabbitMQ's management UI sends extra ones. These fields are rejected instead if a route does not support them: ignoring "dry_run", for
// example, would really perform the operation.
var narrowingFields = []string{"dry_run", "dry-run", "dryRun", "filter", "numbers"}

// checkBody validates the fields of a DELETE body, and of a body that selects an operation's targets (Route.Selects) or can request a dry
// run. The handler can still read the body, and is responsible for reporting invalid JSON and missing fields.
func (x *Endpoint) checkBody(w http.ResponseWriter, r *http.Request) (_ *http.Request, reason string) {
	hasDryRun := strings.Contains(x.Body, "dry_run:")
	if !x.Selects && x.Method != del && !hasDryRun {
		if r.Context().Value(restartKey{}) == nil || x.Method == get || x.Body != "" { // an upload, or a body that the function Body checks
			return r, ""
		}
		f, _ := spec.ParseObject(readBodyEarly(r)) // the handler may never read the body
		return r, refuseDryRun(r, f)
	}
	raw, err := io.ReadAll(r.Body) // ServeHTTP limits the body size
	if err != nil {
		return r, "Exceeded HTTP request body size limit"
	}
	r.Body = io.NopCloser(bytes.NewReader(raw))
	f, _ := spec.ParseObject(raw)
	if len(f) == 0 {
		return r, ""
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if err := checkUniqueFields(d); err != nil {
		return r, err.Error()
	}
	if x.Method != del && x.Body == "" { // there are no declared fields to check against, so the handler must reject unknown fields itself
		return r, ""
	}
	for name := range f { // the standby's routes accept their fields in upper case too
		if dry, invalid := f.Bool(name); hasDryRun && strings.EqualFold(name, "dry_run") && (dry || invalid != "") {
			return r.WithContext(markDryRun(r.Context(), w)), cmp.Or(x.checkFields(f), invalid)
		}
	}
	return r, cmp.Or(x.checkFields(f), refuseDryRun(r, f))
}

// refuseDryRun returns a reason if a body asks for a dry run, but the request would be performed.
func refuseDryRun(r *http.Request, f spec.Object) (reason string) {
	if err := dryrun.RefuseField(f); err != nil && !dryrun.Active(r.Context()) {
		return err.Error()
	}
	return ""
}

func (x *Endpoint) checkFields(f spec.Object) (reason string) {
	kinds := make(map[string]string)
	for field := range strings.FieldsSeq(x.Body) {
		name, kind, _ := strings.Cut(field, ":")
		kinds[name] = kind
	}
	strict := strings.HasPrefix(x.Pattern, "/api/warren/") || strings.Contains(x.Pattern, "/scheduled/") // Warren-only routes
	for _, name := range slices.Sorted(maps.Keys(f)) {
		kind, known := kinds[name]
		empty := f[name] == nil || (f[name] == "" && name != "state") // an empty "state" is allowed, because warrenctl sends it to select ready messages
		switch {
		case !known && (strict || slices.Contains(narrowingFields, name)):
			return fmt.Sprintf("unknown field %q; this route takes %s", spec.Truncate(name), cmp.Or(strings.Join(slices.Sorted(maps.Keys(kinds)), ", "), "none"))
		case empty && (strict || strings.HasSuffix(kind, "!")):
			return fmt.Sprintf("the field %q must not be empty or null", name)
		}
	}
	return ""
}

// checkUniqueFields reads one JSON value and rejects duplicate fields, since decoding would keep only the last duplicate. It recurses
// without a depth limit, so the caller must first parse the value with encoding/json, which rejects excessive nesting.
func checkUniqueFields(d *json.Decoder) error {
	first, err := d.Token()
	if _, nested := first.(json.Delim); !nested {
		return err
	}
	seen := make(map[json.Token]bool)
	for d.More() {
		if first == json.Delim('{') {
			name, err := d.Token()
			if err != nil {
				return err
			}
			if seen[name] {
				return fmt.Errorf("the field %q was given more than once; it takes only one value", spec.Truncate(fmt.Sprint(name)))
			}
			seen[name] = true
		}
		if err := checkUniqueFields(d); err != nil {
			return err
		}
	}
	_, err = d.Token()
	return err
}

// DefaultMaxBodyBytes is RabbitMQ's default size limit of a request body.
const DefaultMaxBodyBytes = 20_000_000

// Body parses a request body as a JSON object that must have the given keys. It adds a warning to the response for each mistyped field.
func Body(r *http.Request, keys ...string) (f spec.Object, err error) {
	raw, err := io.ReadAll(r.Body) // ServeHTTP limits the body size
	if err != nil {
		return nil, ErrBodyTooLarge
	}
	if err := spec.CheckUnicode(raw); err != nil {
		return nil, &Error{Status: http.StatusBadRequest, Body: DetailedProblem{Problem: Problem{"bad_request", "not_json"}, Detail: err.Error()}}
	}
	f, reason := spec.ParseObject(raw)
	if reason = cmp.Or(reason, refuseDryRun(r, f)); reason != "" {
		return nil, BadRequest(reason)
	}
	warnOfTypos(r, f)
	var missing []string
	for _, key := range keys {
		if _, there := f[key]; !there {
			missing = append(missing, "{key_missing,"+policy.Atom(key)+"}")
		}
	}
	if len(missing) > 0 {
		return nil, BadRequest("[" + strings.Join(missing, ",") + "]")
	}
	return f, nil
}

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
	"effective_settings":  {"boolean", "Adds the values that result from a queue's arguments and policies."},
	"exclude_streams":     {"boolean", "Omits streams."},
	"with_vhosts":         {"boolean", "Adds the virtual hosts in which each user has permissions."},
	"lengths_age":         {"integer", "Period to return queue length samples for, in seconds."},
	"lengths_incr":        {"integer", "Interval between queue length samples, in seconds."},
	"msg_rates_age":       {"integer", "Period to return message rate samples for, in seconds."},
	"msg_rates_incr":      {"integer", "Interval between message rate samples, in seconds."},
	"data_rates_age":      {"integer", "Period to return network traffic samples for, in seconds."},
	"data_rates_incr":     {"integer", "Interval between network traffic samples, in seconds."},
	"node_stats_age":      {"integer", "Period to return samples of node statistics for, in seconds."},
	"node_stats_incr":     {"integer", "Interval between samples of node statistics, in seconds."},

	"death_reason": {"string", "Returns only the messages that were last dead-lettered for this reason: rejected, expired, maxlen or delivery_limit."},
	"death_queue":  {"string", "Returns only the messages that were last dead-lettered by this queue."},
	"header_group": {"string", "Returns only the messages of the group of dead letters that has this header_group."},
	"split":        {"string", "Name of a header by whose values the groups are split."},

	"type":         {"string", "The value offset returns only stored offsets, and writer only publishing IDs."},
	"time":         {"integer", "A time in milliseconds since 1970."},
	"topic_filter": {"string", "Returns only the topics that match this MQTT topic filter."},

	"vhost":        {"string", "Backs up only the messages of this virtual host."},
	"queue":        {"string", "Limits a search or a backup to the messages of this queue. A backup also requires vhost."},
	"overwrite":    {"boolean", "Replaces existing MQTT state."},
	"copy_from":    {"integer", "Appends one part of a stream that migrate copies. The value is the source offset at which the part starts."},
	"continued":    {"boolean", "With copy_from, marks a part that is not the first of its run. The audit log omits such parts."},
	"unreplicated": {"boolean", "On a fenced cluster, backs up only the messages that its standby had not received."},
	"links":        {"string", "The value paused stores new and changed shovels and federation upstreams as paused."},
	"server_named": {"string", "The value true imports server-named queues instead of ignoring them."},
	"node":         {"string", "Applies the change only to this node."},

	"allow_incomplete": {"boolean", "Backs up a standby although its first copy is incomplete."},
	"former":           {"boolean", "Keeps the current standby, and only stops reporting that a forgotten one was promoted."},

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
