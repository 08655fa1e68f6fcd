package streams

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/health"
)

// Unavailable lists and gives up the messages of a stream or queue that no replica can serve.
type Unavailable struct {
	Defs   api.Catalog
	Audit  *auditlog.Log
	GiveUp func(ctx context.Context, group uint64, stream queue.ID, confirm bool) ([]health.UnavailableFile, error)
}

// Routes returns the route table, which is empty without GiveUp.
func (s *Unavailable) Routes() []api.Route {
	if s.GiveUp == nil {
		return nil
	}
	const path = "/api/warren/streams/{vhost}/{queue}/unavailable"
	return []api.Route{
		{Match: "GET " + path, Tag: api.Monitoring, VHost: api.VHostAccess, Handler: s.serve, Response: []health.UnavailableFile{}},
		{
			Match: "POST " + path + "/give-up", Tag: api.Administrator, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.serve, Response: []health.UnavailableFile{},
		},
	}
}

func (s *Unavailable) serve(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.Defs.FindQueue(p)
	if err != nil {
		return err
	}
	if q.Group == 0 { // a transient queue has neither log entries nor segment files
		return api.Reply(w, []health.UnavailableFile{})
	}
	dryrun.Unchecked(r.Context(), "whether the leader agrees to give up the messages")
	confirm := r.Method == http.MethodPost && !dryrun.Active(r.Context())
	files, err := s.GiveUp(api.LiftLimits(w, r), q.Group, q.ID, confirm) // the leader reads every corrupt copy once more
	if err != nil {
		if confirm { // the leader may have committed the loss before the request failed
			s.Audit.Record(r, "stream.give_up", "vhost", q.VHost, "queue", q.Name, "outcome", "unknown", "error", err.Error())
		}
		return api.Unavailable(err)
	}
	if confirm {
		var messages uint64
		for _, f := range files {
			messages += f.Messages
		}
		s.Audit.Record(r, "stream.give_up", "vhost", q.VHost, "queue", q.Name, "files", len(files), "messages", messages)
	}
	return api.Reply(w, append([]health.UnavailableFile{}, files...))
}
