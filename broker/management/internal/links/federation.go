package links

import (
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/worker"
)

// federationLinkJSON is a link's status in RabbitMQ's format. The fields from Forwarded onward are Warren extensions.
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
	Reason           string `json:"reason,omitempty"` // the reason for not forwarding, other than a failure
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

func (s *API) listFederationLinks(w http.ResponseWriter, r *http.Request, p api.Params) error {
	return api.Rows[worker.Key, federationLinkJSON]{
		List: s.keys(worker.Federation, s.Defs.Visible(r.Context(), p)), Describe: describing(s, showFederationLink),
		Names: func(worker.Key) []string { return []string{""} }, // a link has no name in this format
	}.Reply(w, r)
}

func (s *API) listDownFederationLinks(w http.ResponseWriter, r *http.Request, p api.Params) error {
	match := selecting(worker.Federation, s.Defs.Visible(r.Context(), p))
	var down []federationLinkJSON
	for _, status := range s.statuses(match, s.reports(r.Context(), nodequery.Request{Command: onlyDown})) {
		if isDown(status.State) {
			down = append(down, showFederationLink(&status))
		}
	}
	return api.ReplyList(w, r, down)
}

// restartFederationLink restarts a link wherever it runs. It ignores the node in the path, because the link may have moved.
func (s *API) restartFederationLink(w http.ResponseWriter, r *http.Request, p api.Params) error {
	for _, status := range s.statuses(selecting(worker.Federation, []string{p["vhost"]}), noReports) {
		if status.Info["id"] == p["id"] {
			return s.restartWorker(w, r, status.Key)
		}
	}
	return api.ErrMissing
}
