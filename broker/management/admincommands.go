package management

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

// Order is an admin command for a node's process, named as in the audit log. Its effect
// lasts until the node restarts.
type Order string

// The admin commands. Some take a value.
const (
	SetLogLevel      Order = "log.level"
	RotateLog        Order = "log.rotate"
	SetWatermark     Order = "memory.watermark"
	SetDiskFreeLimit Order = "disk.limit"
	FreeMemory       Order = "memory.collect"
	SuspendListeners Order = "listeners.suspend"
	ResumeListeners  Order = "listeners.resume"
)

func (s *Server) adminCommandRoutes() {
	order := func(method, path string, o Order, valued bool) {
		s.handle(method, "/api/warren/nodes/{node}/"+path, administrator, s.adminCommand(o, valued))
	}
	order(put, "log/level", SetLogLevel, true)
	order(post, "log/rotation", RotateLog, false)
	order(put, "limits/memory", SetWatermark, true)
	order(put, "limits/disk", SetDiskFreeLimit, true)
	order(post, "gc", FreeMemory, false)
	order(post, "collection", FreeMemory, false) // see deprecatedRoutes
	order(put, "suspension", SuspendListeners, false)
	order(del, "suspension", ResumeListeners, false)
	s.handle(put, "/api/warren/vhosts/{vhost}/tracing", administrator, s.switchTracing(true))
	s.handle(del, "/api/warren/vhosts/{vhost}/tracing", administrator, s.switchTracing(false))
	s.handle(get, "/api/warren/message-sizes", monitor, s.messageSizes)
	s.handle(get, "/api/warren/status", administrator, s.status)
	s.handle(post, "/api/warren/authenticate", administrator, s.tryLogin)
}

// adminCommandResult is a node's response to an admin command.
type adminCommandResult struct {
	Refusal string `json:"refusal"` // "": it is done
}

// adminCommand returns a handler that runs an admin command on the node in the path, whichever node received the
// request.
func (s *Server) adminCommand(o Order, valued bool) handler {
	return func(w http.ResponseWriter, r *http.Request, p params) {
		if !s.hasNode(w, p) {
			return
		}
		attrs, value := []any{"node", p["node"]}, ""
		if valued {
			f, ok := body(w, r, "value")
			if !ok {
				return
			}
			texts, err := f.Strings("value")
			if err != nil {
				badRequest(w, err.Error())
				return
			}
			value = texts[0]
			attrs = append(attrs, "value", value)
		}
		s.audit(r, string(o), attrs...) // first: it may be done although nobody hears of that
		refusal, err := s.sendAdminCommand(r.Context(), p["node"], o, value)
		switch {
		case err != nil:
			unavailable(w, err)
		case refusal != "":
			badRequest(w, refusal)
		default:
			done(w, false)
		}
	}
}

// sendAdminCommand runs an admin command on a node, and returns the node's reason if it refuses.
func (s *Server) sendAdminCommand(ctx context.Context, node string, o Order, value string) (refusal string, err error) {
	if node == s.cfg.Nodes.Self() {
		return s.runAdminCommand(o, value).Refusal, nil
	}
	for _, a := range nodequery.Collect[adminCommandResult](ctx, s.nodeClient(), nodequery.Request{Kind: nodequery.AdminCommand, Name: node, Command: string(o), Value: value}) {
		return a.Refusal, nil
	}
	return "", errors.New("node " + node + " is not responding")
}

func (s *Server) runAdminCommand(o Order, value string) (a adminCommandResult) {
	if err := s.cfg.Local.Obey(o, value); err != nil {
		a.Refusal = err.Error()
	}
	return a
}

// status is what this node knows of itself, the meta group and all queue groups.
func (s *Server) status(w http.ResponseWriter, _ *http.Request, _ params) {
	reply(w, http.StatusOK, s.cfg.Local.Status())
}

// tryLogin says whether a client of the node's machine would be let in with a password.
func (s *Server) tryLogin(w http.ResponseWriter, r *http.Request, _ params) {
	f, ok := body(w, r, "username", "password")
	if !ok {
		return
	}
	texts, err := f.Strings("username", "password")
	if err != nil {
		badRequest(w, err.Error())
		return
	}
	if _, err := s.cfg.Authenticator.LoginPassword(r.Context(), texts[0], texts[1], &net.UnixAddr{Net: "unix"}); err != nil {
		reason := err.Error()
		if refused, ok := errors.AsType[*auth.Error](err); ok && refused.Reason != "" {
			reason = refused.Reason
		}
		reply(w, http.StatusForbidden, problem{"forbidden", reason})
		return
	}
	done(w, false)
}
