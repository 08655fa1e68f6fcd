package management

import (
	"cmp"
	"net/http"
	"reflect"
	"regexp"
	"strconv"
	"strings"
)

// openAPI describes the whole API in OpenAPI 3.1: what is in it comes from the table of routes,
// from usages and from the types of the answers, so that no route can be missing.
func (s *Server) openAPI(w http.ResponseWriter, _ *http.Request, _ params) {
	paths, named := make(map[string]object), make(schemas)
	of := routeUsages
	for _, r := range s.served {
		if paths[r.pattern] == nil {
			paths[r.pattern] = make(object)
		}
		x := of[r.method+" "+r.pattern]
		paths[r.pattern][strings.ToLower(r.method)] = r.operation(&x, named)
	}
	reply(w, http.StatusOK, object{
		"openapi": "3.1.0",
		"info": object{
			"title": "Warren HTTP API", "version": s.cfg.Version,
			"description": "RabbitMQ's management HTTP API, with Warren's additions under /api/warren. Every node responds for the whole cluster.",
		},
		"security": []any{object{"basic": []any{}}, object{"token": []any{}}},
		"components": object{
			"securitySchemes": object{"basic": object{"type": "http", "scheme": "basic"}, "token": object{"type": "http", "scheme": "bearer"}},
			"parameters":      describeParameters(),
			"responses":       refusalsIn(named),
			"schemas":         named,
		},
		"paths": paths,
	})
}

func usageByRoute() map[string]usage {
	list := make(map[string]usage)
	for _, x := range usages {
		method, paths, _ := strings.Cut(x.routes, " ")
		for path := range strings.FieldsSeq(paths) {
			list[method+" "+path] = x
		}
	}
	return list
}

// anyRefusal has what may be the answer to any request.
var anyRefusal = map[int]string{
	http.StatusBadRequest:         "The request is malformed or invalid.",
	http.StatusUnauthorized:       "The credentials are missing or wrong, or the user lacks a tag or a permission.",
	http.StatusNotFound:           "The object does not exist.",
	http.StatusServiceUnavailable: "This node cannot perform the request now.",
}

func refusalsIn(named schemas) object {
	problems := object{"anyOf": []any{
		named.of(reflect.TypeFor[problem]()), named.of(reflect.TypeFor[memberProblem]()), named.of(reflect.TypeFor[failure]()),
	}}
	list := make(object)
	for code, text := range anyRefusal {
		list[strconv.Itoa(code)] = object{"description": text, "content": inMedia("", problems)}
	}
	return list
}

var notWord = regexp.MustCompile(`\W+`)

// operation describes one method of a path.
func (r *route) operation(x *usage, named schemas) object {
	o := object{
		"operationId": strings.ToLower(r.method) + strings.TrimSuffix(notWord.ReplaceAllString(strings.TrimPrefix(r.pattern, "/api"), "_"), "_"),
		"summary":     routeSummaries[r.method+" "+r.pattern],
		"tags":        []string{r.tag()},
		"parameters":  r.parameters(x),
		"responses":   r.responses(x, named),
	}
	if current := deprecatedRoutes[r.method+" "+r.pattern]; current != "" {
		o["deprecated"], o["summary"] = true, "Deprecated: use "+current+"."
	}
	if r.need <= loggingIn {
		o["security"] = []any{}
	}
	if schema := x.members(); schema != nil {
		o["requestBody"] = object{"required": x.form != "" || len(schema["required"].([]string)) > 0, "content": inMedia(x.form, schema)}
	}
	return o
}

func (r *route) parameters(x *usage) []any {
	list := []any{}
	for segment := range strings.SplitSeq(r.pattern, "/") {
		if name, variable := strings.CutPrefix(segment, "{"); variable {
			list = append(list, object{
				"name": strings.TrimSuffix(name, "}"), "in": "path", "required": true, "schema": object{"type": "string"},
				"description": "Percent-encoded value. The default virtual host / is written %2F.",
			})
		}
	}
	for name := range strings.FieldsSeq(x.query) {
		list = append(list, object{"$ref": "#/components/parameters/" + name})
	}
	return list
}

func (r *route) responses(x *usage, named schemas) object {
	list := make(object)
	for code := range anyRefusal {
		list[strconv.Itoa(code)] = object{"$ref": "#/components/responses/" + strconv.Itoa(code)}
	}
	done := func(code int, text string) { list[strconv.Itoa(code)] = object{"description": text} }
	switch {
	case x.answer != nil:
		t := reflect.TypeOf(x.answer)
		schema := named.of(t)
		if strings.HasPrefix(x.query, listing) {
			schema = object{"anyOf": []any{schema, named.page(t)}}
		}
		list["200"] = object{"description": "The request succeeded.", "content": inMedia(x.media, schema)}
		if t == reflect.TypeFor[status]() {
			list["503"] = object{"description": "The health check failed.", "content": inMedia("", schema)}
		}
	case x.later:
		done(http.StatusAccepted, "The operation has started and continues in the background.")
	default:
		done(http.StatusNoContent, "The request succeeded.")
		if r.method != http.MethodDelete {
			done(http.StatusCreated, "The object was created.")
		}
	}
	return list
}

// inMedia is a body of a media type; "" is JSON.
func inMedia(media string, schema object) object {
	return object{cmp.Or(media, "application/json"): object{"schema": schema}}
}

// members is the schema of a request's body; nil: it has none.
func (x *usage) members() object {
	if x.body == "" {
		return nil
	}
	properties, required := make(object), []string{}
	for text := range strings.FieldsSeq(x.body) {
		name, kind, _ := strings.Cut(text, ":")
		kind, must := strings.CutSuffix(kind, "!")
		if must {
			required = append(required, name)
		}
		if kind == "any" {
			properties[name] = object{}
		} else {
			properties[name] = object{"type": strings.Split(kind, "|")}
		}
	}
	return object{"type": "object", "properties": properties, "required": required}
}

// parameter is a word of a query, or of the header.
type parameter struct{ kind, text string }

// queryParameters are all parameters, by name.
var queryParameters = map[string]parameter{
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

	"topic_filter": {"string", "Returns only the topics that match this MQTT topic filter."},

	"vhost":        {"string", "Backs up only the messages of this virtual host."},
	"queue":        {"string", "Backs up only the messages of this queue. Requires vhost."},
	"overwrite":    {"boolean", "Replaces existing MQTT state."},
	"links":        {"string", "The value paused stores new and changed shovels and federation upstreams as paused."},
	"server_named": {"string", "The value true imports server-named queues instead of ignoring them."},
	"node":         {"string", "Applies the change only to this node."},

	"if-empty":  {"boolean", "Deletes the queue only if it has no messages."},
	"if-unused": {"boolean", "Deletes a queue only if it has no consumers, and an exchange only if it is not the source of any binding."},
	"force":     {"boolean", "Removes a node even if it seems to be running or messages would be lost. Has no effect when deleting a queue."},
	"exact":     {"boolean", "If true, the export also has the argument types and other state that only Warren imports."},
	"download":  {"string", "File name under which a browser saves the response."},
	"watch":     {"array", "Path of this API to watch. Repeat the parameter for up to 16 paths."},
	"interval":  {"integer", "Interval between checks for changes, in seconds. The default is 1."},
	"X-Reason":  {"string", "Reason that is sent to the client when its connection is closed."},

	"after":       {"integer", "Returns only messages or log lines after this number. Use the next field of the previous response."},
	"lines":       {"integer", "Maximum number of log lines: 50 by default, 10,000 at most."},
	"limit":       {"integer", "Maximum number of messages: 50 by default, 500 at most."},
	"truncate":    {"integer", "Maximum number of bytes to return of each payload. The default is 4096."},
	"state":       {"string", "unacknowledged returns only delivered messages that are not yet acknowledged. dead_lettered returns the dead-lettered messages that their target queues have not accepted yet."},
	"encoding":    {"string", "Payload encoding: auto or base64."},
	"routing_key": {"string", "Returns only messages with this routing key, which may be empty."},
	"header":      {"string", "Returns only messages that have this header. Use name=value to match its value too."},
	"text":        {"string", "Returns only messages whose payload contains this text, or audit events that contain it."},
}

func describeParameters() object {
	list := make(object)
	for name, p := range queryParameters {
		where, schema := "query", object{"type": p.kind}
		switch {
		case strings.HasPrefix(name, "X-"):
			where = "header"
		case p.kind == "array":
			schema["items"] = object{"type": "string"}
		}
		list[name] = object{"name": name, "in": where, "schema": schema, "description": p.text}
	}
	return list
}

// tag is the kind of object that a path is about.
func (r *route) tag() string { return strings.Split(r.pattern, "/")[2] }
