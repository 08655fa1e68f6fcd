package management

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
)

// federationLinkJSON is a link's status in RabbitMQ's shape. The fields from Forwarded on are Warren's own.
type federationLinkJSON struct {
	Node             string `json:"node"`
	Exchange         string `json:"exchange,omitempty"`
	UpstreamExchange string `json:"upstream_exchange,omitempty"`
	Queue            string `json:"queue,omitempty"`
	UpstreamQueue    string `json:"upstream_queue,omitempty"`
	ConsumerTag      string `json:"consumer_tag,omitempty"`
	Type             string `json:"type"`
	VHost            string `json:"vhost"`
	Upstream         string `json:"upstream"`
	ID               string `json:"id"`
	Status           string `json:"status"`
	Error            string `json:"error,omitempty"`
	LocalConnection  string `json:"local_connection,omitempty"`
	URI              string `json:"uri"`
	Timestamp        string `json:"timestamp"`
	Forwarded        uint64 `json:"forwarded"`
	Pending          uint64 `json:"pending"`
	Reason           string `json:"reason,omitempty"` // why a link that has not failed moves no messages
	Warning          string `json:"warning,omitempty"`
}

func showFederationLink(s *worker.Status) federationLinkJSON {
	field := func(name string) string {
		text, changing := s.Details[name].(string)
		if !changing {
			text, _ = s.Info[name].(string)
		}
		return text
	}
	j := federationLinkJSON{
		Node: s.Node, Exchange: field("exchange"), UpstreamExchange: field("upstream_exchange"),
		Queue: field("queue"), UpstreamQueue: field("upstream_queue"), ConsumerTag: field("consumer_tag"),
		Type: field("type"), VHost: s.Key.VHost, Upstream: s.Parameter, ID: field("id"), Status: string(s.State),
		URI: field("uri"), Timestamp: s.Since.UTC().Format(time.DateTime), Forwarded: s.Forwarded, Pending: s.Pending,
	}
	switch s.State {
	case worker.Failed:
		j.Status, j.Error = "error", s.Reason
	case worker.Running:
		j.LocalConnection, j.Reason, j.Warning = field("local_connection"), field("reason"), field("warning")
	default:
		j.Reason = s.Reason
	}
	return j
}

func (s *Server) federationRoutes() {
	for _, path := range []string{"/api/federation-links", "/api/federation-links/{vhost}"} {
		s.handle(get, path, monitor, s.listFederationLinks)
		s.handle(get, path+"/state/down", monitor, s.listDownFederationLinks)
	}
	// RabbitMQ lets monitoring users restart links too.
	s.handle(del, "/api/federation-links/vhost/{vhost}/{id}/{node}/restart", policymaker, s.restartFederationLink)
}

func (s *Server) federationLinks(ctx context.Context, p params) []federationLinkJSON {
	list := []federationLinkJSON{}
	for _, status := range s.workerStatuses(ctx, worker.Federation, s.visible(ctx, p)) {
		list = append(list, showFederationLink(&status))
	}
	return list
}

func (s *Server) listFederationLinks(w http.ResponseWriter, r *http.Request, p params) {
	replyList(w, r, s.federationLinks(r.Context(), p))
}

func (s *Server) listDownFederationLinks(w http.ResponseWriter, r *http.Request, p params) {
	replyList(w, r, slices.DeleteFunc(s.federationLinks(r.Context(), p), func(l federationLinkJSON) bool {
		return l.Status == string(worker.Running) || l.Status == string(worker.Starting)
	}))
}

// restartFederationLink ignores the node in the path, because the link may have moved since the caller listed it.
func (s *Server) restartFederationLink(w http.ResponseWriter, r *http.Request, p params) {
	for _, status := range s.workerStatuses(r.Context(), worker.Federation, []string{p["vhost"]}) {
		if status.Info["id"] == p["id"] {
			s.restartWorker(w, r, status.Key)
			return
		}
	}
	missing(w)
}

// checkUpstreamAccess returns why the caller may not set a parameter, or "". A URI without a host needs no
// credentials, so the caller must have access to its virtual host.
func checkUpstreamAccess(c *Caller, x topology.Parameter) (reason string) {
	if x.Component != federation.UpstreamComponent || c.operator {
		return ""
	}
	u, err := federation.ParseUpstream(x.Name, x.Value)
	if err != nil {
		return err.Error()
	}
	for _, uri := range u.URIs {
		if vhost := uri.WithDefaultVHost(x.VHost).VHost(); uri.Local() && vhost != x.VHost && !c.visits(vhost) {
			return fmt.Sprintf("Validation failed\n\nuser %q may not connect to vhost %q\n", c.name(), vhost)
		}
	}
	return ""
}
