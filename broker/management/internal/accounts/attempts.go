package accounts

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/xslices"
)

// Attempts serves the counters of login attempts.
type Attempts struct {
	Audit    *auditlog.Log
	Peers    nodequery.Client
	Nodes    api.NodeSet
	Counters *auth.Attempts
	Logger   *slog.Logger
}

// Routes returns the route table.
func (s *Attempts) Routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/auth/attempts/{node}", Tag: api.Monitoring, Handler: s.listAttempts(nodequery.Attempts), Response: []attemptsJSON{}},
		{
			Match: "GET /api/auth/attempts/{node}/source", Tag: api.Monitoring,
			Handler: s.listAttempts(nodequery.AttemptSources), Response: []attemptsJSON{},
		},
		{Match: "DELETE /api/auth/attempts/{node} /api/auth/attempts/{node}/source", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.resetAttempts},
	}
}

// attemptsJSON counts the login attempts on a node.
type attemptsJSON struct {
	RemoteAddress *string `json:"remote_address,omitempty"` // RemoteAddress and Username are set only when listing by source
	Username      *string `json:"username,omitempty"`
	Protocol      string  `json:"protocol"`
	Attempts      uint64  `json:"auth_attempts"`
	Failed        uint64  `json:"auth_attempts_failed"`
	Succeeded     uint64  `json:"auth_attempts_succeeded"`
}

func describeAttempts(counted []auth.SourceTally, sources bool) (list []attemptsJSON) {
	for _, c := range counted {
		j := attemptsJSON{Protocol: c.Protocol, Attempts: c.Succeeded + c.Failed, Failed: c.Failed, Succeeded: c.Succeeded}
		if sources {
			j.RemoteAddress, j.Username = &c.Address, &c.User
		}
		list = append(list, j)
	}
	return list
}

// Local lists or resets this node's login attempt counters, on behalf of the node that received the HTTP request.
func (s *Attempts) Local(kind nodequery.Kind) [][]byte {
	switch kind {
	case nodequery.Attempts:
		return api.Objects(s.Logger, describeAttempts(s.Counters.Protocols(), false))
	case nodequery.AttemptSources:
		return api.Objects(s.Logger, describeAttempts(s.Counters.BySource(), true))
	case nodequery.ResetAttempts:
		s.Counters.Reset()
	}
	return nil
}

// listAttempts serves a node's login attempt counters, either by protocol or by client address and user.
func (s *Attempts) listAttempts(kind nodequery.Kind) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		if !slices.Contains(s.Nodes.Names(), p["node"]) {
			return api.ErrMissing
		}
		for _, a := range s.Peers.Query(r.Context(), nodequery.Request{Kind: kind, Name: p["node"]}) {
			if a.Node != p["node"] {
				continue
			}
			list := xslices.Map(a.JSON, func(raw []byte) json.RawMessage { return raw })
			return api.Reply(w, list)
		}
		return api.Reply(w, "not_available") // the node did not respond
	}
}

// resetAttempts resets a node's counters, both by protocol and by source.
func (s *Attempts) resetAttempts(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if dryrun.Active(r.Context()) {
		if !slices.Contains(s.Nodes.Names(), p["node"]) {
			return api.ErrMissing
		}
		return api.EndDryRun(w, r, "whether the node responds")
	}
	for _, a := range s.Peers.Query(r.Context(), nodequery.Request{Kind: nodequery.ResetAttempts, Name: p["node"]}) {
		if a.Node == p["node"] {
			s.Audit.Record(r, "attempts.reset", "node", p["node"])
			return api.Done(w, false)
		}
	}
	return api.ErrMissing
}
