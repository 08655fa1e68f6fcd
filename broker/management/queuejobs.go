package management

import (
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// unackedLimitJSON holds the extra statistics of a queue with max-unacked.
type unackedLimitJSON struct {
	LimitReached bool `json:"unacked_limit_reached"`
}

// fairJSON holds the extra statistics of a queue with a fair key.
type fairJSON struct {
	FairKeys  uint64 `json:"fair_keys"`
	Unscanned uint64 `json:"messages_unscanned"`
}

func showJobs(s *leader.JobStats) (limit *unackedLimitJSON, fair *fairJSON) {
	if s != nil && s.MaxUnacked > 0 {
		limit = &unackedLimitJSON{s.AtLimit}
	}
	if s != nil && s.FairKey != "" {
		fair = &fairJSON{s.FairKeys, s.Unscanned}
	}
	return limit, fair
}

type keyBacklogJSON struct {
	Key     string `json:"key"`
	Ready   uint64 `json:"messages_ready"`
	Unacked uint64 `json:"messages_unacknowledged"`
}

// showFairBacklogs lists a fair queue's largest backlogs. Keys are message content, so it returns nil unless the caller may browse the queue.
func showFairBacklogs(r *http.Request, q *topology.Queue, s *queueStats) []keyBacklogJSON {
	if s == nil || s.fairJSON == nil || api.CheckAccess(r, auth.Read, auth.Resource{VHost: q.VHost, Name: q.Name}) != nil {
		return nil
	}
	if topology.CheckExclusive(q, "") != nil && !api.CallerOf(r.Context()).IsAdministrator() {
		return nil
	}
	return xslices.Map(s.from.FairBacklogs, func(b leader.KeyBacklog) keyBacklogJSON {
		return keyBacklogJSON{strings.ToValidUTF8(b.Key, "\uFFFD"), b.Ready, b.Unacked}
	})
}
