package management

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

// orphanAPI gives an orphaned queue a declaration again.
type orphanAPI struct {
	defs        api.Catalog
	audit       *auditlog.Log
	queueGroups *groupAPI
}

func (s *orphanAPI) routes() []api.Route {
	return []api.Route{{
		Match: "POST /api/warren/orphans/{vhost}/{name}", Tag: api.Administrator, VHost: api.VHostAccess, Cost: api.Total,
		DryRun: api.AccessOnly, Handler: s.recover, Body: "id:string!",
	}}
}

func (s *orphanAPI) recover(w http.ResponseWriter, r *http.Request, p api.Params) error {
	f, err := api.Body(r, "id")
	if err != nil {
		return err
	}
	text, _ := f["id"].(string)
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return api.BadRequest("id must be a string with the queue ID that warrenctl doctor reports")
	}
	o, err := s.find(r.Context(), id, p["vhost"])
	if err != nil {
		return err
	}
	q := topology.Queue{ID: queue.ID(id), VHost: p["vhost"], Name: p["name"], Group: o.Group, Arguments: argumentsOfOrphan(&o)}
	if _, err := s.defs.Apply(r.Context(), topology.RecoverQueue{Queue: q}); err != nil {
		return err
	}
	s.audit.Record(r, "queue.recover", "vhost", q.VHost, "queue", q.Name, "id", text, "messages", o.Messages)
	return api.Done(w, false)
}

// find asks the leaders for an orphan. Its messages must stay in their virtual host.
func (s *orphanAPI) find(ctx context.Context, id uint64, vhost string) (health.Orphan, error) {
	cluster := s.queueGroups.assess(s.queueGroups.clusterViews(ctx))
	all := cluster.Orphans()
	i := slices.IndexFunc(all, func(o health.Orphan) bool { return o.ID == id })
	switch {
	case i < 0:
		return health.Orphan{}, api.NotFound(fmt.Sprintf("no leader of a queue group reports an orphaned queue with the ID %d; run warrenctl doctor", id))
	case all[i].VHost != "" && all[i].VHost != vhost:
		return health.Orphan{}, api.BadRequest(fmt.Sprintf("the orphaned queue belongs to vhost '%s'; recover it there, and add that virtual host first if it is missing", all[i].VHost))
	case cluster.MayHideQueue(&all[i]):
		return health.Orphan{}, api.Unavailable(errors.New("only the copy of an unfinished move was found, and a queue group without a leader " +
			"may have the complete queue; run warrenctl doctor, and try again when all groups have leaders"))
	}
	return all[i], nil
}

// argumentsOfOrphan describes how the queue stores its messages, and where its pending dead letters go. It sets no limit.
func argumentsOfOrphan(o *health.Orphan) topology.Arguments {
	args := topology.Arguments{"x-queue-type": o.Type}
	if o.MaxPriority > 0 {
		args["x-max-priority"] = int64(o.MaxPriority)
	}
	if o.DeadLetterExchange != nil {
		args["x-dead-letter-exchange"] = *o.DeadLetterExchange
	}
	if o.DeadLetterKey != nil {
		args["x-dead-letter-routing-key"] = *o.DeadLetterKey
	}
	return args
}
