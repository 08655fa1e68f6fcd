package api

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/xslices"
)

// Params holds the unescaped path parameters by name.
type Params map[string]string

// Handler serves a request that has passed the checks of its route. It either responds or returns an error, never both.
type Handler func(w http.ResponseWriter, r *http.Request, p Params) error

// router selects a handler by the segments of the raw, escaped path. The net/http mux is unsuitable: the vhost "/" is sent as %2F, and the
// mux cannot distinguish that from a slash. The router treats the segments "." and ".." as ordinary names.
type router struct{ resources []*resource }

// resource holds the handlers of one path pattern.
type resource struct {
	pattern []string // segments; {name} matches any non-empty segment
	methods map[string]Handler
}

// handle adds a handler for a pattern such as /api/vhosts/{vhost}. A GET handler also serves HEAD.
func (rt *router) handle(method, pattern string, h Handler) {
	segments := strings.Split(strings.TrimPrefix(pattern, "/"), "/")
	i := slices.IndexFunc(rt.resources, func(r *resource) bool { return slices.Equal(r.pattern, segments) })
	if i < 0 {
		i = len(rt.resources)
		rt.resources = append(rt.resources, &resource{pattern: segments, methods: make(map[string]Handler)})
	}
	rt.resources[i].methods[method] = h
	if method == http.MethodGet {
		rt.resources[i].methods[http.MethodHead] = h
	}
}

// find returns the resource for a path, or nil. The pattern with the most literal segments wins. Registration order breaks ties.
func (rt *router) find(escapedPath string) (*resource, Params) {
	path, ok := strings.CutPrefix(escapedPath, "/")
	if !ok {
		return nil, nil
	}
	segments := strings.Split(strings.TrimSuffix(path, "/"), "/")
	for i, s := range segments {
		var err error
		if segments[i], err = url.PathUnescape(s); err != nil {
			return nil, nil
		}
	}
	var best *resource
	var found Params
	for _, r := range rt.resources {
		if p, ok := r.match(segments); ok && (best == nil || len(p) < len(found)) {
			best, found = r, p
		}
	}
	return best, found
}

// sentPath returns the path exactly as the client sent it. URL.EscapedPath would decode and re-encode a partly escaped path,
// turning a %2F in a name into a separator.
func sentPath(r *http.Request) string { return cmp.Or(r.URL.RawPath, r.URL.EscapedPath()) }

func (r *resource) match(segments []string) (Params, bool) {
	if len(segments) != len(r.pattern) {
		return nil, false
	}
	p := Params{}
	for i, want := range r.pattern {
		name, variable := strings.CutPrefix(want, "{")
		switch {
		case !variable && segments[i] != want, variable && segments[i] == "":
			return nil, false
		case variable:
			p[strings.TrimSuffix(name, "}")] = segments[i]
		}
	}
	return p, true
}

// allow lists the methods of a resource in RabbitMQ's order.
func (r *resource) allow() string {
	order := []string{http.MethodHead, http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete}
	list := xslices.Filter(order, func(m string) bool { return r.methods[m] != nil })
	return strings.Join(append(list, http.MethodOptions), ", ")
}

// serve calls the request's handler. If no handler matches, it responds with 404 or 405, as RabbitMQ does.
func (rt *router) serve(w http.ResponseWriter, r *http.Request) error {
	res, p := rt.find(sentPath(r))
	if res == nil {
		return rt.notFound(sentPath(r))
	}
	if h := res.methods[r.Method]; h != nil {
		return h(w, r, p)
	}
	w.Header().Set("Allow", res.allow())
	if r.Method == http.MethodOptions {
		return nil
	}
	return &Error{Status: http.StatusMethodNotAllowed}
}

// notFound returns the error for a path without a resource. If only an empty name keeps a route from matching, the object is missing.
func (rt *router) notFound(escapedPath string) error {
	segments := strings.Split(escapedPath, "/")
	for i := 1; i < len(segments); i++ {
		segments[i] = cmp.Or(segments[i], "-")
	}
	if res, _ := rt.find(strings.Join(segments, "/")); res != nil {
		return ErrMissing
	}
	return ErrNoRoute
}
