// Package standbyapi serves the routes of the warm standby: the operator's commands, and the link between the two clusters.
package standbyapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/standby"
)

// Commands serves the status and the operator's commands.
type Commands struct {
	Operator standby.Operator // if nil, there are no routes
	Audit    *auditlog.Log
}

// Routes returns the route table.
func (s *Commands) Routes() []api.Route {
	if s.Operator == nil {
		return nil
	}
	const admin = api.Administrator
	var status standby.Status
	return []api.Route{
		{Match: "GET /api/standby", Tag: api.Monitoring, Handler: s.status, Response: status},
		{
			Match: "PUT /api/standby", Tag: admin, Cost: api.Total, DryRun: api.Sandboxed, Handler: s.follow, Response: status,
			Body: "urls:array! user:string! password:string! ca_cert:string own_urls:array own_ca_cert:string " +
				"allow_plaintext:boolean overwrite:boolean recopy:boolean max_lag_seconds:number",
		},
		{Match: "DELETE /api/standby", Tag: admin, DryRun: api.Sandboxed, Handler: s.forget, Query: "former", Response: status},
		{
			Match: "POST /api/standby/switchover", Tag: admin, Cost: api.Total, DryRun: api.Sandboxed, Handler: s.switchover, Response: status,
			Body: "timeout_seconds:number dry_run:boolean force:boolean",
		},
		{Match: "DELETE /api/standby/switchover", Tag: admin, DryRun: api.AccessOnly, Handler: s.abort, Response: status},
		{Match: "POST /api/standby/promote", Tag: admin, Cost: api.Total, DryRun: api.Sandboxed, Handler: s.promote, Response: status, Body: "force:boolean allow_incomplete:boolean"},
		{
			Match: "POST /api/standby/failback", Tag: admin, Cost: api.Total, DryRun: api.Sandboxed, Handler: s.failback, Response: standby.Failback{},
			Body: "dry_run:boolean accept_loss:boolean",
		},
		{Match: "PUT /api/standby/max-lag/suspension", Tag: admin, Cost: api.Constant, DryRun: api.Sandboxed, Handler: s.suspendMaxLag, Response: status},
		{Match: "DELETE /api/standby/max-lag/suspension", Tag: admin, Cost: api.Constant, DryRun: api.Sandboxed, Handler: s.resumeMaxLag, Response: status},
	}
}

func (s *Commands) status(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	status, err := s.Operator.Status(r.Context())
	if err != nil {
		return toHTTP(err)
	}
	return api.ReplyOne(w, r, status)
}

func (s *Commands) follow(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	var request standby.FollowRequest
	if err := parse(r, &request, "urls", "user", "password"); err != nil {
		return err
	}
	status, err := s.Operator.Follow(api.LiftLimits(w, r), request, api.CallerOf(r.Context()).User())
	if err != nil {
		return s.finish(w, r, status, err, "standby.follow") // without the URLs, because an unchecked one may contain a password
	}
	return s.finish(w, r, status, nil, "standby.follow", "urls", strings.Join(request.URLs, ","), "user", request.User,
		"overwrite", request.Overwrite, "recopy", request.Recopy, "max_lag_seconds", request.MaxLagSeconds)
}

func (s *Commands) forget(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	if query := r.URL.Query(); query.Has("former") {
		if query.Get("former") != "true" { // a mistyped value must not end the current pair
			return api.BadRequest("the former parameter must be true, or be left out")
		}
		status, err := s.Operator.ForgetFormer(r.Context())
		return s.finish(w, r, status, err, "standby.forgotten", "former", true)
	}
	status, err := s.Operator.Forget(r.Context())
	return s.finish(w, r, status, err, "standby.forgotten")
}

func (s *Commands) switchover(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	var request standby.SwitchoverRequest
	if err := parse(r, &request); err != nil {
		return err
	}
	ctx := previewing(api.LiftLimits(w, r), &request.DryRun)
	status, err := s.Operator.Switchover(ctx, request)
	return s.finish(w, r, status, err, "standby.switchover", "force", request.Force)
}

func (s *Commands) abort(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	status, err := s.Operator.AbortSwitchover(r.Context())
	return s.finish(w, r, status, err, "standby.switchover.aborted")
}

func (s *Commands) promote(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	var request standby.PromoteRequest
	if err := parse(r, &request); err != nil {
		return err
	}
	status, err := s.Operator.Promote(api.LiftLimits(w, r), request)
	return s.finish(w, r, status, err, "standby.promoted")
}

func (s *Commands) suspendMaxLag(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	status, err := s.Operator.SuspendMaxLag(r.Context(), true)
	return s.finish(w, r, status, err, "standby.max_lag.suspended")
}

func (s *Commands) resumeMaxLag(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	status, err := s.Operator.SuspendMaxLag(r.Context(), false)
	return s.finish(w, r, status, err, "standby.max_lag.resumed")
}

// finish responds to a command. It also audits a command whose outcome is unknown, because a role change outlasts its request.
func (s *Commands) finish(w http.ResponseWriter, r *http.Request, status standby.Status, err error, event string, attrs ...any) error {
	if err == nil {
		s.Audit.Record(r, event, append(attrs, "role", status.Role, "generation", status.Generation)...)
		return api.Reply(w, status)
	}
	if !errors.Is(err, standby.ErrInvalid) && !errors.Is(err, standby.ErrConflict) {
		s.Audit.Record(r, event, append(attrs, "outcome", "unknown", "error", err.Error())...)
	}
	return remedy.With(toHTTP(err), remedy.Of(err)...)
}

// parse reads a command's body. It refuses unknown fields, because a misspelled one could change what the command does.
func parse(r *http.Request, request any, required ...string) error {
	if r.ContentLength == 0 && len(required) == 0 {
		return nil
	}
	fields, err := api.Body(r, required...)
	if err != nil {
		return err
	}
	raw, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	err = d.Decode(request)
	if wrong, is := errors.AsType[*json.UnmarshalTypeError](err); is {
		return api.BadRequest(fmt.Sprintf("the field %q has the wrong type; /api/warren/openapi.json lists the types", wrong.Field))
	}
	if err != nil {
		return api.BadRequest(strings.TrimPrefix(err.Error(), "json: ") + "; /api/warren/openapi.json lists the fields")
	}
	return nil
}

func toHTTP(err error) error {
	switch {
	case errors.Is(err, standby.ErrConflict):
		return api.NewError(http.StatusConflict, "conflict", err.Error())
	case errors.Is(err, standby.ErrInvalid):
		return api.BadRequest(err.Error())
	}
	return api.Unavailable(err)
}
