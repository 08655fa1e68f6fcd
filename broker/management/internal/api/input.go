package api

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

// harmlessParameters select nothing. Some clients add them to every request.
var harmlessParameters = strings.Fields("columns sort sort_reverse disable_stats enable_queue_totals auth _ " + Sampling)

// checkInput refuses a request that the handler would misread. A route that changes something accepts only the
// parameters that it declares. In the returned request, only a parameter of the kind array has more than one value.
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

func (x *Endpoint) readQuery(raw string) (query url.Values, reason string) {
	query, err := url.ParseQuery(raw)
	if err != nil { // URL.Query would drop the parameter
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

// readParameter returns a value in its standard spelling. Lists accept unknown and empty parameters, which
// RabbitMQ's tools send. The list of messages is an exception, because it previews what a filter would delete.
func (x *Endpoint) readParameter(name, value string) (standard, reason string) {
	if (x.Method == get && x.Query != Browsing) || x.Tag == LoggingIn || slices.Contains(harmlessParameters, name) {
		return value, ""
	}
	known := slices.DeleteFunc(strings.Fields(x.Query), func(name string) bool { return strings.HasPrefix(name, "X-") }) // headers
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
