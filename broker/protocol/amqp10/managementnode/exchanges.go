package managementnode

import (
	"context"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/topology"
)

func (r *request) declareExchange(ctx context.Context, segment string) (_ int, _ any, err error) {
	x := topology.Exchange{Type: topology.Direct, Durable: true}
	if x.Name, err = parseName(segment); err != nil {
		return 0, nil, err
	}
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
		return 0, nil, withStatus(err, core.PreconditionFailed, statusConflict)
	}
	return statusNoContent, nil, nil
}

func (r *request) deleteExchange(ctx context.Context, segment string) (int, any, error) {
	name, err := parseName(segment)
	if err != nil {
		return 0, nil, err
	}
	return statusNoContent, nil, r.session.DeleteExchange(ctx, name, false)
}
