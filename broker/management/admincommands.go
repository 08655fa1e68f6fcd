package management

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/sandbox"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
)

// AdminCommand is an admin command for one node. Its value is the command's name in the audit log. A command's effect lasts until the node
// restarts.
type AdminCommand string

// The admin commands. Some take a value.
const (
	SetLogLevel      AdminCommand = "log.level"
	RotateLog        AdminCommand = "log.rotate"
	SetWatermark     AdminCommand = "memory.watermark"
	SetDiskFreeLimit AdminCommand = "disk.limit"
	FreeMemory       AdminCommand = "memory.collect"
	SuspendListeners AdminCommand = "listeners.suspend"
	ResumeListeners  AdminCommand = "listeners.resume"
)

// adminCommandResult is a node's response to an admin command.
type adminCommandResult struct {
	Refusal string `json:"refusal"` // empty on success
}

// adminCommand returns a handler that runs an admin command on the node named in the URL path. Any node can serve the request.
func (s *nodeAPI) adminCommand(o AdminCommand, valued bool) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		if err := s.checkNode(p); err != nil {
			return err
		}
		attrs, value := []any{"node", p["node"]}, ""
		if valued {
			f, err := api.Body(r, "value")
			if err != nil {
				return err
			}
			texts, err := f.Strings("value")
			if err != nil {
				return api.BadRequest(err.Error())
			}
			value = texts[0]
			attrs = append(attrs, "value", value)
		}
		if dryrun.Active(r.Context()) {
			return api.EndDryRun(w, r, "whether the node responds and accepts the command")
		}
		s.audit.Record(r, string(o), attrs...) // record first: the command may take effect even if no response arrives
		refusal, err := s.sendAdminCommand(r.Context(), p["node"], o, value)
		switch {
		case err != nil:
			return api.Unavailable(err)
		case refusal != "":
			return api.BadRequest(refusal)
		}
		return api.Done(w, false)
	}
}

// sendAdminCommand runs an admin command on a node. If the node refuses the command, sendAdminCommand returns the reason.
func (s *nodeAPI) sendAdminCommand(ctx context.Context, node string, o AdminCommand, value string) (refusal string, err error) {
	if node == s.nodes.Self() {
		return s.runAdminCommand(o, value).Refusal, nil
	}
	request := nodequery.Request{Kind: nodequery.AdminCommand, Name: node, Command: string(o), Value: value}
	for _, a := range nodequery.Collect[adminCommandResult](ctx, s.peers, request) {
		return a.Refusal, nil
	}
	return "", errors.New("node " + node + " is not responding")
}

func (s *nodeAPI) runAdminCommand(o AdminCommand, value string) (a adminCommandResult) {
	if err := s.local.Obey(o, value); err != nil {
		a.Refusal = err.Error()
	}
	return a
}

// status serves this node's view of itself, the meta group and all queue groups.
func (s *nodeAPI) status(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	return api.Reply(w, s.local.Status())
}

// maintainNode drains or revives the node named in the URL path. Any node can serve the request.
func (s *nodeAPI) maintainNode(what string, drained bool) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		if err := s.checkNode(p); err != nil {
			return err
		}
		if dryrun.Active(r.Context()) {
			return api.EndDryRun(w, r, "whether the node responds and can change its maintenance mode")
		}
		s.audit.Record(r, what, "node", p["node"]) // record first: the operation is slow and may take effect despite an error
		if err := s.nodes.Maintain(r.Context(), p["node"], drained); err != nil {
			return api.Unavailable(err)
		}
		return api.Done(w, false)
	}
}

// Errors of Nodes.ForgetNode. Each text states the remedy.
var (
	ErrNodeRunning = api.ErrNodeRunning
	ErrNeeded      = api.ErrNeeded
)

type forgetChecker interface {
	CheckForget(ctx context.Context, node string, replaced, force bool) error
}

// forgetting returns a handler that calls forget, or lists in a dry run what the removal may discard.
func (s *nodeAPI) forgetting(forget api.Handler, replaced bool, unchecked string) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		if err := s.checkNode(p); err != nil {
			return err
		} else if !dryrun.Active(r.Context()) {
			return forget(w, r, p)
		}
		if checker, ok := s.nodes.(forgetChecker); !ok {
			dryrun.Unchecked(r.Context(), unchecked)
		} else if err := checker.CheckForget(r.Context(), p["node"], replaced, r.URL.Query().Get("force") == "true"); err != nil {
			return api.ForgetError(err, p["node"], replaced)
		}
		groups, home := s.removals.queueGroups, func(q *topology.Queue) string { return s.removals.queues.placeOf(q).Leader }
		return sandbox.ReplyLosses(w, r, s.removals.defs, home, groups.assess(groups.clusterViews(r.Context())).Groups, p["node"], replaced)
	}
}

// forgetNode removes a stopped node from the cluster. It responds when the node's replicas have been re-created on other nodes, because
// callers take the response as permission to stop the next node.
func (s *nodeAPI) forgetNode(w http.ResponseWriter, r *http.Request, p api.Params) error {
	force := r.URL.Query().Get("force") == "true"
	s.audit.Record(r, "node.forget", "node", p["node"], "force", force)
	err := s.nodes.ForgetNode(r.Context(), p["node"], force)
	if err == nil && r.URL.Query().Get("wait") != "false" {
		err = s.removals.awaitRebuild(api.LiftLimits(w, r), p["node"])
	}
	if err != nil {
		return api.ForgetError(err, p["node"], false)
	}
	return api.Done(w, false)
}

// checkNode returns api.ErrMissing if the path names an unknown node.
func (s *nodeAPI) checkNode(p api.Params) error {
	if node, named := p["node"]; named && !slices.Contains(s.nodes.Names(), node) {
		return api.ErrMissing
	}
	return nil
}

// resetStatistics clears the rates and samples of one node or of all nodes.
func (s *nodeAPI) resetStatistics(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := s.checkNode(p); err != nil {
		return err
	}
	if dryrun.Active(r.Context()) {
		return api.Done(w, false)
	}
	s.peers.Query(r.Context(), nodequery.Request{Kind: nodequery.ResetStats, Name: p["node"]})
	s.audit.Record(r, "statistics.reset", "node", p["node"])
	return api.Done(w, false)
}
