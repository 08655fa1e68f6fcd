package management

import (
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/management/nodequery"
)

// hasNode says whether the cluster has the node that the path names, if any; if not, it answers
// the request.
func (s *Server) hasNode(w http.ResponseWriter, p params) bool {
	node, named := p["node"]
	if named && !slices.Contains(s.cfg.Nodes.Names(), node) {
		missing(w)
		return false
	}
	return true
}

// resetStatistics lets a node, or all, forget how things stood before: rates and samples begin anew.
func (s *Server) resetStatistics(w http.ResponseWriter, r *http.Request, p params) {
	if !s.hasNode(w, p) {
		return
	}
	s.nodeClient().Query(r.Context(), nodequery.Request{Kind: nodequery.ResetStats, Name: p["node"]})
	s.audit(r, "statistics.reset", "node", p["node"])
	done(w, false)
}
