package managementnode

import (
	"context"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

func (r *request) getQueue(ctx context.Context, segment string) (int, any, error) {
	name, err := parseName(segment)
	if err != nil {
		return 0, nil, err
	}
	info, err := r.session.InspectQueue(ctx, name)
	if err != nil {
		if core.Classify(err).Kind == core.NotFound {
			err = refuse(statusNotFound, "%s not found", strings.TrimPrefix(core.Classify(err).Text, "no "))
		}
		return 0, nil, err
	}
	return statusOK, r.describeQueue(info), nil
}

func (r *request) declareQueue(ctx context.Context, segment string) (_ int, _ any, err error) {
	spec := core.QueueSpec{Durable: true}
	if spec.Name, err = parseName(segment); err != nil {
		return 0, nil, err
	}
	if err := r.decodeFields("queue property", map[string]any{
		"durable": &spec.Durable, "exclusive": &spec.Exclusive, "auto_delete": &spec.AutoDelete, "arguments": &spec.Arguments,
	}); err != nil {
		return 0, nil, err
	}
	switch {
	case spec.Name == "":
		return 0, nil, refuse(statusBadRequest, "declare queue with empty name not allowed")
	case strings.HasPrefix(spec.Name, "amq."): // the core does not reject every such name: it lets AMQP 0-9-1 clients declare reply queues
		return 0, nil, refuse(statusForbidden, "queue '%s' starts with reserved prefix 'amq.'", spec.Name)
	}
	info, err := r.session.DeclareQueue(ctx, spec)
	switch {
	case err != nil && strings.HasPrefix(core.Classify(err).Text, "cannot declare queue '"+spec.Name+"': queue limit"):
		return 0, nil, withStatus(err, core.PreconditionFailed, statusForbidden)
	case err != nil:
		return 0, nil, withStatus(err, core.PreconditionFailed, statusConflict)
	case info.Created:
		return statusCreated, r.describeQueue(info), nil
	}
	return statusOK, r.describeQueue(info), nil
}

func (r *request) describeQueue(info core.QueueInfo) wire10.Map {
	q := info.Queue
	leader, nodes := r.session.Replicas(q)
	replicas := wire10.Array{Type: wire10.TypeString}
	for _, node := range nodes {
		replicas.Items = append(replicas.Items, node)
	}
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

func (r *request) deleteQueue(ctx context.Context, segment string) (int, any, error) {
	name, err := parseName(segment)
	if err != nil {
		return 0, nil, err
	}
	deleted, err := r.session.DeleteQueue(ctx, name, false, false)
	return statusOK, wire10.Map{{Key: "message_count", Value: deleted}}, err
}

func (r *request) purgeQueue(ctx context.Context, segment string) (int, any, error) {
	name, err := parseName(segment)
	if err != nil {
		return 0, nil, err
	}
	purged, err := r.session.Purge(ctx, name)
	if err != nil {
		return 0, nil, withStatus(err, core.NotFound, statusNotFound)
	}
	return statusOK, wire10.Map{{Key: "message_count", Value: purged}}, nil
}
