package standbyapi

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/standby"
)

// withActor attributes the requests that a fail-back makes with full access to the caller.
func withActor(ctx context.Context) context.Context {
	c := api.CallerOf(ctx)
	return standby.WithActor(ctx, standby.Actor{User: c.User(), From: c.From})
}

// previewing sets a request's DryRun in a dry run. The Operator then only reads, but needs real responses from this cluster and its peer.
func previewing(ctx context.Context, dryRun *bool) context.Context {
	if *dryRun = *dryRun || dryrun.Active(ctx); *dryRun {
		return dryrun.ReadOnly(ctx)
	}
	return ctx
}

func (s *Commands) failback(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	var request standby.FailbackRequest
	if err := parse(r, &request); err != nil {
		return err
	}
	ctx := previewing(withActor(api.LiftLimits(w, r)), &request.DryRun)
	report, err := s.Operator.Failback(ctx, request, api.CallerOf(r.Context()).User())
	if err != nil {
		return s.finish(w, r, report.Status, err, "standby.failback", "accept_loss", request.AcceptLoss)
	}
	s.Audit.Record(r, "standby.failback", "accept_loss", request.AcceptLoss, "queues", report.Queues, "messages", report.Messages,
		"differences", len(report.Differences), "role", report.Status.Role, "generation", report.Status.Generation)
	return api.Reply(w, report)
}
