package management

import (
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

// checkNode says whether the cluster has the node that the path names, if any; if not, it answers
// the request.
func (s *nodeAPI) checkNode(p api.Params) error {
	node, named := p["node"]
	if named && !slices.Contains(s.nodes.Names(), node) {
		return api.ErrMissing
	}
	return nil
}

// resetStatistics lets a node, or all, forget how things stood before: rates and samples begin anew.
func (s *nodeAPI) resetStatistics(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := s.checkNode(p); err != nil {
		return err
	}
	s.peers.Query(r.Context(), nodequery.Request{Kind: nodequery.ResetStats, Name: p["node"]})
	s.audit.Record(r, "statistics.reset", "node", p["node"])
	return api.Done(w, false)
}
