package management

import (
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

// checkNode returns api.ErrMissing if the path names an unknown node.
func (s *nodeAPI) checkNode(p api.Params) error {
	node, named := p["node"]
	if named && !slices.Contains(s.nodes.Names(), node) {
		return api.ErrMissing
	}
	return nil
}

// resetStatistics clears the rates and samples of one node or of all nodes.
func (s *nodeAPI) resetStatistics(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := s.checkNode(p); err != nil {
		return err
	}
	s.peers.Query(r.Context(), nodequery.Request{Kind: nodequery.ResetStats, Name: p["node"]})
	s.audit.Record(r, "statistics.reset", "node", p["node"])
	return api.Done(w, false)
}
