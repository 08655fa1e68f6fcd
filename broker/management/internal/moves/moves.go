// Package moves serves the routes that move a queue to another queue group.
package moves

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/moveplan"
)

// API starts, cancels and lists moves.
type API struct {
	Defs        api.Catalog
	Audit       *auditlog.Log
	Operator    moveplan.Operator // may be nil
	ResolveNode func(name string) string
	Closed      string // see api.Route.Closed
	Timeout     time.Duration
}

var errNoOperator = api.Unavailable(errors.New("this server cannot move queues"))

// Routes returns the route table.
func (s *API) Routes() []api.Route {
	return []api.Route{
		{
			Match: "PUT /api/warren/queues/{vhost}/{queue}/move", Tag: api.Administrator, VHost: api.VHostAccess, Closed: s.Closed,
			Cost: api.Total, DryRun: api.Sandboxed, Handler: s.move, Selects: true, Response: moveplan.Plan{},
			Body: "node:string! group:integer replicas:integer separate:boolean dry_run:boolean",
		},
		{
			Match: "DELETE /api/warren/queues/{vhost}/{queue}/move", Tag: api.Administrator, VHost: api.VHostAccess, Closed: s.Closed,
			Cost: api.Constant, DryRun: api.AccessOnly, Handler: s.cancel,
		},
		{Match: "GET /api/warren/moves", Tag: api.Management, Cost: api.Result, Handler: s.list, Response: []moveJSON{}},
	}
}

func (s *API) move(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.Defs.FindQueue(p)
	if err != nil {
		return err
	}
	f, err := api.Body(r, "node")
	if err != nil {
		return err
	}
	request, reason := readRequest(f)
	switch {
	case reason != "":
		return api.BadRequest(reason)
	case s.Operator == nil:
		return errNoOperator
	}
	request.Node, request.DryRun = s.ResolveNode(request.Node), dryrun.Active(r.Context())
	ctx, cancel := context.WithTimeout(r.Context(), s.Timeout)
	defer cancel()
	plan, err := s.Operator.Move(ctx, q.VHost, q.Name, request)
	if err != nil {
		return err
	}
	s.Audit.Record(r, "queue.move", "vhost", q.VHost, "queue", q.Name, "node", plan.Node,
		"from_group", plan.From, "to_group", plan.To, "replicas", len(plan.Members))
	return api.Reply(w, plan)
}

func readRequest(f spec.Object) (r moveplan.Request, reason string) {
	var ok bool
	if r.Node, ok = f.OptionalString("node"); !ok {
		return r, "node must be a string"
	}
	for _, key := range []string{"group", "replicas"} {
		if n, ok := f.Int(key); f[key] != nil && (!ok || n < 1 || n > math.MaxInt32) {
			return r, key + " must be a positive integer"
		}
	}
	group, _ := f.Int("group")
	replicas, _ := f.Int("replicas")
	r.Group, r.Replicas = uint64(group), int(replicas)
	if r.Separate, reason = f.Bool("separate"); r.Separate && r.Group != 0 {
		return r, "give either group or separate"
	}
	return r, reason
}

func (s *API) cancel(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.Defs.FindQueue(p)
	if err != nil {
		return err
	}
	if s.Operator == nil {
		return errNoOperator
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.Timeout)
	defer cancel()
	if err := s.Operator.Cancel(ctx, q.VHost, q.Name); err != nil {
		return err
	}
	s.Audit.Record(r, "queue.move.cancel", "vhost", q.VHost, "queue", q.Name)
	return api.Done(w, false)
}

type moveJSON struct {
	VHost string `json:"vhost"`
	Queue string `json:"queue"`
	moveplan.Status
}

func (s *API) list(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	list, caller := []moveJSON{}, api.CallerOf(r.Context())
	for _, q := range active(s.Defs) {
		if caller.CanAccess(q.VHost) {
			list = append(list, moveJSON{q.VHost, q.Name, *StatusOf(q)})
		}
	}
	return api.Reply(w, list)
}

func active(defs api.Catalog) (queues []*topology.Queue) {
	defs.View(func(t *topology.Topology) { queues = t.MovingQueues() })
	return queues
}

// StatusOf describes a queue's latest move. It returns nil if there has been none.
func StatusOf(q *topology.Queue) *moveplan.Status {
	m := q.Move()
	if m.Number == 0 {
		return nil
	}
	s := &moveplan.Status{
		Number: m.Number, State: moveplan.Completed, From: m.From, To: m.To, Reason: m.Reason, Failure: m.Failure, Copied: m.Copied, Total: m.Total,
	}
	switch {
	case m.Active:
		s.State = moveplan.Active
	case m.Failure == moveplan.CanceledByOperator:
		s.State, s.Failure = moveplan.Canceled, ""
	case m.Failure != "":
		s.State = moveplan.Failed
	}
	return s
}

// Notes returns the doctor's remarks about the active moves in the given virtual hosts.
func Notes(defs api.Catalog, vhosts []string) (notes []string) {
	const shown = 10
	queues := slices.DeleteFunc(active(defs), func(q *topology.Queue) bool { return !slices.Contains(vhosts, q.VHost) })
	for _, q := range queues[:min(shown, len(queues))] {
		m, progress := q.Move(), ""
		if m.Total > 0 {
			progress = fmt.Sprintf(", %d%% copied", 100*m.Copied/m.Total)
		}
		notes = append(notes, fmt.Sprintf("Queue '%s' in vhost '%s' is moving from queue group %d to %d%s: %s", q.Name, q.VHost, m.From, m.To, progress, m.Reason))
	}
	if len(queues) > shown {
		notes = append(notes, fmt.Sprintf("In all, %d queues are moving. GET /api/warren/moves lists them", len(queues)))
	}
	return notes
}
