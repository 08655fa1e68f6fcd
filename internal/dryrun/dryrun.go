// Package dryrun marks a request that a node must check, but not perform.
//
// A dry run has a path of its own instead of a parameter. An older release could ignore a parameter and perform the request, but it
// responds to an unknown path with 404.
package dryrun

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
)

const (
	// Header is set in every response to a dry run. A 404 without it and without an error code means that the node has no dry runs.
	Header = "Warren-Dry-Run"
	// UncheckedHeader names a check that the node has left out, as a clause such as "whether the node responds". It can be repeated.
	UncheckedHeader = "Warren-Not-Checked"
)

// prefixes has the start of a real path and of its dry run: first for the HTTP API, and then for the rest of the control socket.
var prefixes = [...]struct{ actual, dry string }{{"/api/", "/api/warren/dry-run/"}, {"/", "/dry-run/"}}

// Path returns the path of a request's dry run.
func Path(path string) string {
	p := prefixes[0]
	if !strings.HasPrefix(path, p.actual) {
		p = prefixes[1]
	}
	return p.dry + strings.TrimPrefix(path, p.actual)
}

type responseHeaderKey struct{}

// Begin returns r unless r is a dry run. Otherwise it returns the request to check, whose context is Active.
func Begin(w http.ResponseWriter, r *http.Request) *http.Request {
	for _, p := range prefixes {
		if !strings.HasPrefix(cmp.Or(r.URL.RawPath, r.URL.EscapedPath()), p.dry) {
			continue
		}
		w.Header().Set(Header, "true")
		r = r.Clone(context.WithValue(r.Context(), responseHeaderKey{}, w.Header()))
		r.URL.Path = strings.Replace(r.URL.Path, p.dry, p.actual, 1)
		r.URL.RawPath = strings.Replace(r.URL.RawPath, p.dry, p.actual, 1)
		break
	}
	return r
}

// Active reports whether ctx belongs to a dry run.
func Active(ctx context.Context) bool { return ctx.Value(responseHeaderKey{}) != nil }

// Unchecked adds an UncheckedHeader to the response of a dry run. Call it on the handler's goroutine, before the response begins.
func Unchecked(ctx context.Context, what string) {
	if header, ok := ctx.Value(responseHeaderKey{}).(http.Header); ok && !slices.Contains(header.Values(UncheckedHeader), what) {
		header.Add(UncheckedHeader, what)
	}
}
