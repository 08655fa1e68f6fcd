package management

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/internal/dryrun"
)

// Firehose tracks the virtual hosts for which tracing is enabled on this node.
type Firehose interface {
	SetTracing(vhost string, on bool)
	Tracing(vhost string) bool
}

var errNoFirehose = errors.New("this server has no firehose")

// switchTracing returns a handler that turns tracing on or off. The change affects all nodes unless a query parameter names a node.
func (s *vhostAPI) switchTracing(on bool) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		node := r.URL.Query().Get("node")
		if !s.defs.HasVHost(p["vhost"]) || (node != "" && !slices.Contains(s.nodes.Names(), node)) {
			return api.ErrMissing
		}
		if err := s.setTracing(w, r, p["vhost"], node, on); err != nil {
			return api.Unavailable(err)
		}
		return api.Done(w, false)
	}
}

// setTracing turns tracing on or off on one node, and fails if that node does not respond. If node is "", it addresses all nodes and only
// warns about missing responses.
func (s *vhostAPI) setTracing(w http.ResponseWriter, r *http.Request, vhost, node string, on bool) error {
	if s.firehose == nil {
		return errNoFirehose
	}
	if dryrun.Active(r.Context()) {
		dryrun.Unchecked(r.Context(), "whether the nodes respond")
		return nil
	}
	what, silent := "vhost.tracing.off", s.nodes.Names()
	if on {
		what = "vhost.tracing.on"
	}
	if node != "" {
		silent = []string{node}
	}
	s.audit.Record(r, what, "vhost", vhost, "nodes", strings.Join(silent, ",")) // record first: the change may take effect even if no response arrives
	request := nodequery.Request{Kind: nodequery.Tracing, Name: node, VHosts: []string{vhost}, Value: strconv.FormatBool(on)}
	responded := make(map[string]bool)
	for _, response := range s.peers.Query(r.Context(), request) {
		responded[response.Node] = true
	}
	silent = slices.DeleteFunc(slices.Clone(silent), func(name string) bool { return responded[name] })
	if len(silent) == 0 {
		return nil
	}
	problem := "tracing is unchanged on nodes that are stopped, unreachable or too old: " + strings.Join(silent, ", ")
	if node != "" {
		return errors.New(problem)
	}
	api.AddWarning(w, problem)
	return nil
}

// applyTracing serves a nodequery.Tracing request. It returns false if the request is addressed to another node.
func (s *vhostAPI) applyTracing(req *nodequery.Request) bool {
	if s.firehose == nil || len(req.VHosts) != 1 || (req.Name != "" && req.Name != s.nodes.Self()) {
		return false
	}
	s.firehose.SetTracing(req.VHosts[0], req.Value == "true")
	return true
}

func (s *vhostAPI) traces(vhost string) bool {
	return s.firehose != nil && s.firehose.Tracing(vhost)
}
