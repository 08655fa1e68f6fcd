package standbyapi

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/standby"
)

// withActor attributes the requests that a fail-back makes with full access to the caller.
func withActor(ctx context.Context) context.Context {
	c := api.CallerOf(ctx)
	return standby.WithActor(ctx, standby.Actor{User: c.User(), From: c.From})
}

func (s *Commands) failback(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	var request standby.FailbackRequest
	if err := parse(r, &request); err != nil {
		return err
	}
	report, err := s.Operator.Failback(withActor(api.LiftLimits(w, r)), request, api.CallerOf(r.Context()).User())
	switch {
	case request.DryRun && err != nil:
		return toHTTP(err)
	case err != nil:
		return s.finish(w, r, report.Status, err, "standby.failback", "accept_loss", request.AcceptLoss)
	case !request.DryRun:
		s.Audit.Record(r, "standby.failback", "accept_loss", request.AcceptLoss, "queues", report.Queues, "messages", report.Messages,
			"differences", len(report.Differences), "role", report.Status.Role, "generation", report.Status.Generation)
	}
	return api.Reply(w, report)
}
