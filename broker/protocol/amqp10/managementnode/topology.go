package managementnode

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/xslices"
)

func (r *request) getQueue(ctx context.Context, name string) (int, any, error) {
	info, err := r.session.InspectQueue(ctx, name)
	if err != nil {
		if q := errcode.Of(err).Resource; q.Kind != "" && core.Classify(err).Kind == core.NotFound {
			return 0, nil, refuse(http.StatusNotFound, "%v not found", q)
		}
		return 0, nil, withStatus(err, core.NotFound, http.StatusNotFound)
	}
	return http.StatusOK, r.describeQueue(info), nil
}

func (r *request) declareQueue(ctx context.Context, name string) (int, any, error) {
	spec := core.QueueSpec{Name: name, Durable: true}
	if err := r.decodeFields("queue property", map[string]any{
		"durable": &spec.Durable, "exclusive": &spec.Exclusive, "auto_delete": &spec.AutoDelete, "arguments": &spec.Arguments,
	}); err != nil {
		return 0, nil, err
	}
	switch {
	case spec.Name == "":
		return 0, nil, refuse(http.StatusBadRequest, "declare queue with empty name not allowed")
	case strings.HasPrefix(spec.Name, "amq."): // the core does not reject every such name: it lets AMQP 0-9-1 clients declare reply queues
		return 0, nil, refuse(http.StatusForbidden, "queue '%s' starts with reserved prefix 'amq.'", spec.Name)
	}
	info, err := r.session.DeclareQueue(ctx, spec)
	switch {
	case errcode.Of(err).Code == errcode.QueueLimit:
		return 0, nil, withStatus(err, core.PreconditionFailed, http.StatusForbidden)
	case err != nil:
		return 0, nil, withStatus(err, core.PreconditionFailed, http.StatusConflict)
	case info.Created:
		return http.StatusCreated, r.describeQueue(info), nil
	}
	return http.StatusOK, r.describeQueue(info), nil
}

func (r *request) describeQueue(info core.QueueInfo) wire10.Map {
	q := info.Queue
	leader, nodes := r.session.Replicas(q)
	replicas := wire10.Array{Type: wire10.TypeString, Items: xslices.Map(nodes, func(node string) any { return node })}
	kind := q.Type()
	if topology.IsReplyQueue(q.Name) {
		kind = "rabbit_volatile_queue"
	}
	m := wire10.Map{
		{Key: "name", Value: q.Name}, {Key: "vhost", Value: q.VHost}, {Key: "type", Value: kind},
		{Key: "durable", Value: wideBool(q.Durable)}, {Key: "auto_delete", Value: wideBool(q.AutoDelete)}, {Key: "exclusive", Value: wideBool(q.Exclusive)},
		{Key: "arguments", Value: fromTable(q.Arguments)}, {Key: "replicas", Value: replicas},
		{Key: "message_count", Value: info.Ready}, {Key: "consumer_count", Value: uint32(info.Consumers)},
	}
	if leader != "" {
		m = append(m, wire10.Entry{Key: "leader", Value: leader})
	}
	return m
}

func (r *request) deleteQueue(ctx context.Context, name string) (int, any, error) {
	deleted, err := r.session.DeleteQueue(ctx, name, false, false)
	return http.StatusOK, wire10.Map{{Key: "message_count", Value: deleted}}, err
}

func (r *request) purgeQueue(ctx context.Context, name string) (int, any, error) {
	purged, err := r.session.Purge(ctx, name)
	if err != nil {
		return 0, nil, withStatus(err, core.NotFound, http.StatusNotFound)
	}
	return http.StatusOK, wire10.Map{{Key: "message_count", Value: purged}}, nil
}

func (r *request) declareExchange(ctx context.Context, name string) (int, any, error) {
	x := topology.Exchange{Name: name, Type: topology.Direct, Durable: true}
	if err := r.decodeFields("exchange property", map[string]any{
		"type": &x.Type, "durable": &x.Durable, "auto_delete": &x.AutoDelete, "internal": &x.Internal, "arguments": &x.Arguments,
	}); err != nil {
		return 0, nil, err
	}
	x.Type = strings.TrimSpace(x.Type)
	if err := topology.CheckDeclared(&x); err != nil { // validate first, so that an unknown type is not reported as a conflict below
		return 0, nil, err
	}
	if _, err := r.session.DeclareExchange(ctx, x); err != nil {
		return 0, nil, withStatus(err, core.PreconditionFailed, http.StatusConflict)
	}
	return http.StatusNoContent, nil, nil
}

func (r *request) deleteExchange(ctx context.Context, name string) (int, any, error) {
	return http.StatusNoContent, nil, r.session.DeleteExchange(ctx, name, false)
}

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
		return 0, nil, refuse(http.StatusBadRequest, "a binding needs 'source', and either 'destination_queue' or 'destination_exchange'")
	}
	if err := checkBinding(&b); err != nil {
		return 0, nil, err
	}
	return http.StatusNoContent, nil, r.session.Bind(ctx, b)
}

func checkBinding(b *topology.Binding) error {
	if b.Source == "" || (b.ToExchange && b.Destination == "") {
		return refuse(http.StatusForbidden, "operation not permitted on the default exchange")
	}
	return cmp.Or(checkName(b.Source), checkName(b.Destination), checkShortString("the binding key", b.RoutingKey))
}

func (r *request) listBindings(ctx context.Context, query string) (int, any, error) {
	q, err := url.ParseQuery(query)
	if err != nil || !q.Has("src") || !q.Has("key") || q.Has("dste") == q.Has("dstq") || len(q) != 3 {
		return 0, nil, refuse(http.StatusBadRequest, "bad query '%s': it needs 'src', 'key', and either 'dste' or 'dstq'", query)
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
	return http.StatusOK, list, err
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
	malformed := refuse(http.StatusBadRequest, "bad binding path segment '%s'", segment)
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
			return http.StatusNoContent, nil, r.session.Unbind(ctx, like)
		}
	}
	return http.StatusNoContent, nil, err
}
