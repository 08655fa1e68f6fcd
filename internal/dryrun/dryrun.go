// Package dryrun marks a request that a node must check, but not perform.
//
// A dry run has a path of its own instead of a parameter. An older release could ignore a parameter and perform the request, but it
// responds to an unknown path with 404.
package dryrun

import (
	"cmp"
	"context"
	"fmt"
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

// modeKey is the context key of the response's header in a dry run. ReadOnly replaces the header with true.
type modeKey struct{}

// Begin returns r unless r is a dry run. Otherwise it returns the request to check, whose context is Active.
func Begin(w http.ResponseWriter, r *http.Request) *http.Request {
	for _, p := range prefixes {
		if !strings.HasPrefix(cmp.Or(r.URL.RawPath, r.URL.EscapedPath()), p.dry) {
			continue
		}
		r = r.Clone(Mark(r.Context(), w))
		r.URL.Path = strings.Replace(r.URL.Path, p.dry, p.actual, 1)
		r.URL.RawPath = strings.Replace(r.URL.RawPath, p.dry, p.actual, 1)
		break
	}
	return r
}

// Mark returns an Active context for the request that w responds to.
func Mark(ctx context.Context, w http.ResponseWriter) context.Context {
	w.Header().Set(Header, "true")
	return context.WithValue(ctx, modeKey{}, w.Header())
}

// Active reports whether ctx belongs to a dry run.
func Active(ctx context.Context) bool { return ctx.Value(modeKey{}) != nil && !IsReadOnly(ctx) }

// ReadOnly returns a context for requests that change nothing. It is not Active, so even a dry run sends them and gets their responses.
func ReadOnly(ctx context.Context) context.Context { return context.WithValue(ctx, modeKey{}, true) }

// IsReadOnly reports whether ctx is from ReadOnly.
func IsReadOnly(ctx context.Context) bool { return ctx.Value(modeKey{}) == true }

// Unchecked adds an UncheckedHeader to the response of a dry run. Call it on the handler's goroutine, before the response begins.
func Unchecked(ctx context.Context, what string) {
	if header, ok := ctx.Value(modeKey{}).(http.Header); ok && !slices.Contains(header.Values(UncheckedHeader), what) {
		header.Add(UncheckedHeader, what)
	}
}

// RefuseField fails if the fields of a JSON body ask for a dry run. Use it for a request that would be performed in spite of them.
func RefuseField(fields map[string]any) error {
	for name, value := range fields {
		if value != false && value != nil && slices.Contains([]string{"dry_run", "dry-run", "dryrun"}, strings.ToLower(name)) {
			return fmt.Errorf("unknown field %q, so nothing was changed; for a dry run, remove it and replace /api/ in the path with %s", name, prefixes[0].dry)
		}
	}
	return nil
}

type sourceKey struct{}

// ExpectSource returns a context for a forced recovery whose preview has shown the given source: a node's name, or "" for none.
func ExpectSource(ctx context.Context, source any) context.Context {
	return context.WithValue(ctx, sourceKey{}, source)
}

// CheckSource fails if ctx expects another recovery source. An expected source of nil matches any.
func CheckSource(ctx context.Context, source string) error {
	if expected := ctx.Value(sourceKey{}); expected != nil && expected != source {
		return fmt.Errorf("the recovery source is now %q instead of %q, so the queue group was not recovered; run recover_queues again", source, expected)
	}
	return nil
}
