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
	of := usageByRoute()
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
			"title": "Warren's HTTP API", "version": s.cfg.Version,
			"description": "RabbitMQ's management API, answered by every node for the whole cluster, and what Warren adds to it under /api/warren.",
		},
		"security": []any{object{"basic": []any{}}, object{"token": []any{}}},
		"components": object{
			"securitySchemes": object{"basic": object{"type": "http", "scheme": "basic"}, "token": object{"type": "http", "scheme": "bearer"}},
			"parameters":      describedWords(),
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
	http.StatusBadRequest:         "it cannot be understood, or not be done",
	http.StatusUnauthorized:       "who asks may not; without a body: who is it?",
	http.StatusNotFound:           "there is none",
	http.StatusServiceUnavailable: "not now, or not on this node",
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
		"summary":     words[r.method+" "+r.pattern],
		"tags":        []string{r.tag()},
		"parameters":  r.parameters(x),
		"responses":   r.responses(x, named),
	}
	if current := deprecatedRoutes[r.method+" "+r.pattern]; current != "" {
		o["deprecated"], o["summary"] = true, "Deprecated: use "+current+"."
	}
	if r.need <= newcomer {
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
				"description": "percent-encoded: the virtual host / is %2F",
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
		list["200"] = object{"description": "the answer", "content": inMedia(x.media, schema)}
		if t == reflect.TypeFor[status]() {
			list["503"] = object{"description": "the check fails", "content": inMedia("", schema)}
		}
	case x.later:
		done(http.StatusAccepted, "it is under way")
	default:
		done(http.StatusNoContent, "done")
		if r.method != http.MethodDelete {
			done(http.StatusCreated, "made")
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

// queryWords are all parameters by name.
var queryWords = map[string]parameter{
	"columns":      {"string", "the members that are wanted, with commas between them; a.b is b within a"},
	"sort":         {"string", "the member by which the list is sorted"},
	"sort_reverse": {"boolean", "the last comes first"},
	"page":         {"integer", "the list comes in pages, and this is the one that is wanted; the first is 1"},
	"page_size":    {"integer", "how many there are on a page: 100, and at most 500"},
	"name":         {"string", "with page: only what has this in its name; of bindings, in their source, destination or routing key"},
	"use_regex":    {"boolean", "name is a regular expression"},

	"disable_stats":       {"boolean", "no figures"},
	"enable_queue_totals": {"boolean", "how many messages there are, in spite of disable_stats"},
	"lengths_age":         {"integer", "samples of the numbers of messages: so many seconds of them"},
	"lengths_incr":        {"integer", "seconds between two of these samples"},
	"msg_rates_age":       {"integer", "samples of what happened to messages: so many seconds of them"},
	"msg_rates_incr":      {"integer", "seconds between two of these samples"},
	"data_rates_age":      {"integer", "samples of the traffic: so many seconds of them"},
	"data_rates_incr":     {"integer", "seconds between two of these samples"},
	"node_stats_age":      {"integer", "samples of nodes' figures: so many seconds of them"},
	"node_stats_incr":     {"integer", "seconds between two of these samples"},

	"if-empty":  {"boolean", "only without messages"},
	"if-unused": {"boolean", "only when nobody uses it"},
	"force":     {"boolean", "also a queue that nobody leads, or a node that others need"},
	"download":  {"string", "the name of the file as which a browser saves the answer"},
	"watch":     {"array", "a path of this API; each has a parameter of its own"},
	"interval":  {"integer", "seconds between two looks"},
	"X-Reason":  {"string", "what the client is told"},

	"after":       {"integer", "the number of the message, or of the line, after which to begin"},
	"lines":       {"integer", "how many at most"},
	"limit":       {"integer", "how many messages: 50, and at most 500"},
	"truncate":    {"integer", "bytes of each payload: 4096"},
	"state":       {"string", "unacknowledged: only messages that consumers have; dead_lettered: the dead letters that are on their way"},
	"encoding":    {"string", "of payloads: auto, or base64"},
	"routing_key": {"string", "only messages with this one"},
	"header":      {"string", "only messages with this header; name=value: which says that"},
	"text":        {"string", "only what has this in it"},
}

func describedWords() object {
	list := make(object)
	for name, p := range queryWords {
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
