package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
)

// typoCheck warns of mistyped fields in the body of one request. The Gate puts it in the request's context, and Body runs it. This way a
// body is parsed only once, and only after its handler has reserved memory for it.
type typoCheck struct {
	route *Route
	w     http.ResponseWriter
}

type typoCheckKey struct{}

func withTypoCheck(x *Route, w http.ResponseWriter, r *http.Request) *http.Request {
	if x.Body == "" || x.Tag <= LoggingIn { // a warning quotes the request, so it needs a login
		return r
	}
	return r.WithContext(context.WithValue(r.Context(), typoCheckKey{}, typoCheck{x, w}))
}

func warnOfTypos(r *http.Request, f spec.Object) {
	c, ok := r.Context().Value(typoCheckKey{}).(typoCheck)
	if !ok {
		return
	}
	warnings := f.Typos("", fieldNames(c.route.Body))
	for _, name := range SortedKeys(c.route.Nested) {
		warnings = append(warnings, spec.ObjectOf(f[name]).Typos(name+".", strings.Fields(c.route.Nested[name]))...)
	}
	for _, text := range warnings {
		AddWarning(c.w, text)
	}
}

// fieldNames returns the names in a Route.Body.
func fieldNames(body string) []string {
	names := strings.Fields(body)
	for i := range names {
		names[i], _, _ = strings.Cut(names[i], ":")
	}
	return names
}
