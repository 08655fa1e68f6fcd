package management

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

// httpProtocol is how attempts to log in at the HTTP API are called.
const httpProtocol = "http"

// attemptsJSON is how often clients tried to log in on a node.
type attemptsJSON struct {
	RemoteAddress *string `json:"remote_address,omitempty"` // with Username: where sources are told apart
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

// ownAttempts are this node's, or let it count anew.
func (s *Server) ownAttempts(kind nodequery.Kind) [][]byte {
	switch kind {
	case nodequery.Attempts:
		return objects(s, describeAttempts(s.cfg.Attempts.Protocols(), false))
	case nodequery.AttemptSources:
		return objects(s, describeAttempts(s.cfg.Attempts.BySource(), true))
	case nodequery.ResetAttempts:
		s.cfg.Attempts.Reset()
	}
	return nil
}

// attempts is /api/auth/attempts/{node}, or what is below it about sources.
func (s *Server) attempts(kind nodequery.Kind) handler {
	return func(w http.ResponseWriter, r *http.Request, p params) {
		if !slices.Contains(s.cfg.Nodes.Names(), p["node"]) {
			missing(w)
			return
		}
		for _, a := range s.nodeClient().Query(r.Context(), nodequery.Request{Kind: kind, Name: p["node"]}) {
			if a.Node != p["node"] {
				continue
			}
			list := make([]json.RawMessage, len(a.JSON))
			for i, raw := range a.JSON {
				list[i] = raw
			}
			reply(w, http.StatusOK, list)
			return
		}
		reply(w, http.StatusOK, "not_available") // the node does not answer
	}
}

// forgetAttempts lets a node count anew, sources as well.
func (s *Server) forgetAttempts(w http.ResponseWriter, r *http.Request, p params) {
	for _, a := range s.nodeClient().Query(r.Context(), nodequery.Request{Kind: nodequery.ResetAttempts, Name: p["node"]}) {
		if a.Node == p["node"] {
			s.audit(r, "attempts.reset", "node", p["node"])
			done(w, false)
			return
		}
	}
	missing(w)
}
