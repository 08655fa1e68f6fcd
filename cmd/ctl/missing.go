package ctl

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/errcode"
)

// noObject is RabbitMQ's error for a missing queue or exchange. orMissing adds the object's name.
func noObject() error {
	return &failure{code: exitData, text: "Object (queue, stream, exchange, etc) was not found", bare: true, unnamed: true}
}

// orMissing replaces a "not found" response with the error missing. If that error is unnamed, it gets the name from the request.
func orMissing(err, missing error) error {
	if !isMissing(err) {
		return err
	}
	if f, ok := errors.AsType[*failure](missing); ok && f.unnamed {
		named := *f
		named.precise = describeMissing(err)
		return &named
	}
	return missing
}

// notInVHost returns the sentence for a missing object, such as "Queue 'orders' does not exist in vhost '/'".
func notInVHost(kind, name, vhost string) string {
	return fmt.Sprintf("%s '%s' does not exist in vhost '%s'", kind, name, vhost)
}

// pathKinds maps the start of an API path to the kind of object whose virtual host and name follow.
var pathKinds = map[string]string{
	"queues": "Queue", "exchanges": "Exchange", "streams": "Stream", "policies": "Policy", "operator-policies": "Operator policy",
}

// describeMissing says which object a "not found" response is about. If the object is in the request's path, the API only responds with
// "Not Found", as RabbitMQ's does. For other objects, the node's reason has the name.
func describeMissing(err error) string {
	r, ok := errors.AsType[*control.Refusal](err)
	if !ok || !isMissingInPath(err) {
		return err.Error()
	}
	path := pathSegments(r.Path)
	var kind string
	switch {
	case len(path) == 2 && path[0] == "global-parameters":
		return fmt.Sprintf("Global parameter '%s' does not exist", path[1])
	case len(path) >= 4 && path[0] == "parameters": // the component precedes the virtual host
		path = path[1:]
		kind = "The " + path[0] + " parameter"
	case len(path) >= 6 && path[0] == "bindings": // bindings/<vhost>/e/<source>/<q or e>/<destination>
		kind = fmt.Sprintf("Exchange '%s' or the destination", path[3])
		path = []string{path[0], path[1], path[5]}
	case len(path) >= 3 && pathKinds[path[0]] != "":
		kind = pathKinds[path[0]]
	default:
		return fmt.Sprintf("%s: %s", r.Reason, r.Path)
	}
	if hasCode(err, errcode.VHostNotFound) {
		return noVHost(path[1]).Error()
	}
	return notInVHost(kind, path[2], path[1])
}

// pathSegments is the inverse of control.Path. It omits the query, and the prefix of Warren's own routes.
func pathSegments(path string) []string {
	path, _, _ = strings.Cut(path, "?")
	segments := strings.Split(strings.TrimPrefix(strings.TrimPrefix(path, "/api/"), "warren/"), "/")
	for i, escaped := range segments {
		if s, err := url.PathUnescape(escaped); err == nil { // otherwise, show the segment as it was sent
			segments[i] = s
		}
	}
	return segments
}
