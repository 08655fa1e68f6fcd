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
)

// harmlessParameters are accepted on every route, because some clients always send them. They cannot change which objects are affected.
var harmlessParameters = strings.Fields("columns sort sort_reverse disable_stats enable_queue_totals auth _ " + Sampling)

// checkInput rejects a request that the handler would misinterpret, such as a change with a query parameter that its route does not
// declare. It returns the request with a normalized query, in which only array parameters have multiple values.
func (x *Endpoint) checkInput(rt *router, r *http.Request) (*http.Request, error) {
	query, reason := x.readQuery(r.URL.RawQuery)
	reason = cmp.Or(checkLastSegment(rt, r), reason)
	if reason == "" {
		reason = x.checkBody(r)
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

// readParameter validates a query parameter and returns its value in canonical form. GET routes accept unknown and empty parameters,
// because RabbitMQ's tools send them. The exception is the route that lists a queue's messages, which rejects unknown ones. Operators use
// it to see what a filtered deletion would remove, and an ignored, misspelled filter would show the wrong messages.
func (x *Endpoint) readParameter(name, value string) (standard, reason string) {
	if (x.Method == get && x.Query != Browsing) || x.Tag == LoggingIn || slices.Contains(harmlessParameters, name) {
		return value, ""
	}
	known := slices.DeleteFunc(strings.Fields(x.Query), func(name string) bool { return strings.HasPrefix(name, "X-") }) // X- names are headers
	switch {
	case !slices.Contains(known, name):
		return "", fmt.Sprintf("unknown query parameter %q; this route takes %s", name, cmp.Or(strings.Join(known, ", "), "none"))
	case value == "" && x.Method != get:
		return "", fmt.Sprintf("the query parameter %q must not be empty; give a value or omit it", name)
	case QueryParameters[name].Kind == "boolean":
		is, err := strconv.ParseBool(value)
		if err != nil {
			return "", fmt.Sprintf("the query parameter %q must be true or false", name)
		}
		return strconv.FormatBool(is), ""
	}
	return value, ""
}

// narrowingFields are body fields that restrict an operation's scope. RabbitMQ-compatible routes normally ignore unknown fields, because
// RabbitMQ's management UI sends extra ones. These fields are rejected instead if a route does not support them: ignoring "dry_run", for
// example, would really perform the operation.
var narrowingFields = []string{"dry_run", "dry-run", "dryRun", "filter", "numbers"}

// checkBody validates the fields of a DELETE body, or of a body that selects an operation's targets (Route.Selects). The handler can still
// read the body, and is responsible for reporting invalid JSON and missing fields.
func (x *Endpoint) checkBody(r *http.Request) (reason string) {
	if !x.Selects && x.Method != del {
		return ""
	}
	raw, err := io.ReadAll(r.Body) // ServeHTTP limits the body size
	if err != nil {
		return "Exceeded HTTP request body size limit"
	}
	r.Body = io.NopCloser(bytes.NewReader(raw))
	f, _ := spec.ParseObject(raw)
	if len(f) == 0 {
		return ""
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if err := checkUniqueFields(d); err != nil {
		return err.Error()
	}
	if x.Method != del && x.Body == "" { // there are no declared fields to check against, so the handler must reject unknown fields itself
		return ""
	}
	return x.checkFields(f)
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
		return nil, BadRequest("Exceeded HTTP request body size limit")
	}
	if err := spec.CheckUnicode(raw); err != nil {
		return nil, &Error{Status: http.StatusBadRequest, Body: DetailedProblem{Problem{"bad_request", "not_json"}, err.Error()}}
	}
	f, reason := spec.ParseObject(raw)
	if reason != "" {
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
