package managementnode

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

func (r *request) bind(ctx context.Context, _ string) (int, any, error) {
	var b topology.Binding
	if err := r.decodeFields("binding field", map[string]any{
		"source": &b.Source, "destination_queue": &b.Destination, "destination_exchange": &b.Destination,
		"binding_key": &b.RoutingKey, "arguments": &b.Arguments,
	}); err != nil {
		return 0, nil, err
	}
	_, hasSource := r.body.Lookup("source")
	_, toQueue := r.body.Lookup("destination_queue")
	_, b.ToExchange = r.body.Lookup("destination_exchange")
	if !hasSource || toQueue == b.ToExchange {
		return 0, nil, refuse(statusBadRequest, "a binding needs 'source', and either 'destination_queue' or 'destination_exchange'")
	}
	if err := checkBinding(&b); err != nil {
		return 0, nil, err
	}
	return statusNoContent, nil, r.session.Bind(ctx, b)
}

func checkBinding(b *topology.Binding) error {
	if b.Source == "" || (b.ToExchange && b.Destination == "") {
		return refuse(statusForbidden, "operation not permitted on the default exchange")
	}
	return cmp.Or(checkName(b.Source), checkName(b.Destination), checkShortString("the binding key", b.RoutingKey))
}

func (r *request) listBindings(ctx context.Context, query string) (int, any, error) {
	q, err := url.ParseQuery(query)
	if err != nil || !q.Has("src") || !q.Has("key") || q.Has("dste") == q.Has("dstq") || len(q) != 3 {
		return 0, nil, refuse(statusBadRequest, "bad query '%s': it needs 'src', 'key', and either 'dste' or 'dstq'", query)
	}
	found, err := r.session.Bindings(ctx, topology.Binding{
		Source: q.Get("src"), Destination: q.Get("dste") + q.Get("dstq"), ToExchange: q.Has("dste"), RoutingKey: q.Get("key"),
	})
	list := wire10.List{}
	for _, b := range found {
		field, parameter := "destination_queue", "dstq"
		if b.ToExchange {
			field, parameter = "destination_exchange", "dste"
		}
		location := fmt.Sprintf("/bindings/src=%s;%s=%s;key=%s;args=%s",
			escape(b.Source), parameter, escape(b.Destination), escape(b.RoutingKey), argumentsHash(b.Arguments))
		list = append(list, wire10.Map{
			{Key: "source", Value: b.Source}, {Key: field, Value: b.Destination}, {Key: "binding_key", Value: fromField(b.RoutingKey)},
			{Key: "arguments", Value: fromTable(b.Arguments)}, {Key: "location", Value: location},
		})
	}
	return statusOK, list, err
}

// escape percent-encodes everything but the unreserved characters of a URI.
func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

// argumentsHash returns a hash for distinguishing bindings that differ only in their arguments. Every node computes the same hash.
func argumentsHash(arguments topology.Arguments) string {
	if len(arguments) == 0 {
		return ""
	}
	sum := sha256.Sum256(topology.EncodeCommand(topology.Bind{Binding: topology.Binding{Arguments: arguments}}))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

var bindingSegment = regexp.MustCompile(`^src=([^;]+);dst([eq])=([^;]+);key=([^;]*);args=([\w-]*)$`)

func (r *request) unbind(ctx context.Context, segment string) (int, any, error) {
	malformed := refuse(statusBadRequest, "bad binding path segment '%s'", segment)
	m := bindingSegment.FindStringSubmatch(segment)
	if m == nil {
		return 0, nil, malformed
	}
	for i := range m {
		var err error
		if m[i], err = url.PathUnescape(m[i]); err != nil {
			return 0, nil, malformed
		}
	}
	like, hash := topology.Binding{Source: m[1], ToExchange: m[2] == "e", Destination: m[3], RoutingKey: m[4]}, m[5]
	if err := checkBinding(&like); err != nil {
		return 0, nil, err
	}
	if err := r.session.CheckBinding(ctx, like); err != nil { // run the checks even if the binding does not exist
		return 0, nil, err
	}
	found, err := r.session.Bindings(ctx, like)
	for _, b := range found {
		if argumentsHash(b.Arguments) == hash {
			like.Arguments = b.Arguments
			return statusNoContent, nil, r.session.Unbind(ctx, like)
		}
	}
	return statusNoContent, nil, err
}
