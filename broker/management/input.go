package management

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// inputRules refuse requests that a route would misread. They come from the route's usage, so
// a parameter that is not documented cannot be sent to a route that changes something.
type inputRules struct {
	route
	usage
}

// harmlessParameters select nothing. Some clients add them to every request.
var harmlessParameters = strings.Fields("columns sort sort_reverse disable_stats enable_queue_totals auth _ " + sampling)

// guard returns h behind the rules. In h, only a parameter of the kind array has more than one value.
func (x inputRules) guard(rt *router, h handler) handler {
	return func(w http.ResponseWriter, r *http.Request, p params) {
		query, reason := x.readQuery(r.URL.RawQuery)
		if reason = cmp.Or(checkLastSegment(rt, r), reason); reason == "" {
			reason = x.checkBody(r)
		}
		if reason != "" {
			badRequest(w, reason)
			return
		}
		if r.URL.RawQuery != "" {
			r = r.Clone(r.Context())
			r.URL.RawQuery = query.Encode()
		}
		h(w, r, p)
	}
}

// checkLastSegment refuses a trailing slash that could be an empty name. Otherwise
// DELETE /api/topic-permissions/v/u/$EXCHANGE would apply to all exchanges if the variable is not set.
func checkLastSegment(rt *router, r *http.Request) (reason string) {
	if r.Method != del || !strings.HasSuffix(sentPath(r), "/") {
		return ""
	}
	if narrower, _ := rt.find(sentPath(r) + "name"); narrower != nil && narrower.methods[del] != nil {
		return "the last segment of the path is empty; give a name or remove the trailing slash"
	}
	return ""
}

func (x inputRules) readQuery(raw string) (query url.Values, reason string) {
	query, err := url.ParseQuery(raw)
	if err != nil { // URL.Query would drop the parameter
		return nil, "the query string is malformed; percent-encode its values: " + err.Error()
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		values := slices.Compact(query[name])
		switch {
		case len(values) == 1, queryParameters[name].kind == "array":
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

// readParameter returns a value in its standard spelling. Lists accept unknown and empty parameters, which
// RabbitMQ's tools send. The list of messages is an exception, because it previews what a filter would delete.
func (x inputRules) readParameter(name, value string) (standard, reason string) {
	if (x.method == get && x.query != browsing) || x.need == loggingIn || slices.Contains(harmlessParameters, name) {
		return value, ""
	}
	known := slices.DeleteFunc(strings.Fields(x.query), func(name string) bool { return strings.HasPrefix(name, "X-") }) // headers
	switch {
	case !slices.Contains(known, name):
		return "", fmt.Sprintf("unknown query parameter %q; this route takes %s", name, cmp.Or(strings.Join(known, ", "), "none"))
	case value == "" && x.method != get:
		return "", fmt.Sprintf("the query parameter %q must not be empty; give a value or omit it", name)
	case queryParameters[name].kind == "boolean":
		is, err := strconv.ParseBool(value)
		if err != nil {
			return "", fmt.Sprintf("the query parameter %q must be true or false", name)
		}
		return strconv.FormatBool(is), ""
	}
	return value, ""
}
