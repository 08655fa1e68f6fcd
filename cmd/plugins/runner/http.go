package runner

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/internal/errcode/httpcode"
)

// Mount is a WebSocket endpoint of a plugin on the management port.
type Mount struct {
	Plugin, Path string
	New          func() (*listener.WebSocket, error) // called each time the plugin starts
}

// mount starts the WebSocket endpoints of a running plugin.
func (r *Runner) mount(plugin string, s *scope) {
	for _, m := range r.cfg.Mounts {
		if m.Plugin != plugin {
			continue
		}
		ws, err := m.New()
		if err != nil {
			r.cfg.Logger.Error("WebSocket endpoint could not start", "path", m.Path, "error", err)
			continue
		}
		r.watch(s, m.Path, func() error { return ws.Serve(s.ctx) })
		r.mu.Lock()
		s.mounted[m.Path] = ws
		r.mu.Unlock()
		r.cfg.Logger.Info("serving WebSocket on the management port", "path", m.Path)
	}
}

// Handler serves the WebSocket paths in Config.Mounts and passes all other requests to next.
func (r *Runner) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if i := slices.IndexFunc(r.cfg.Mounts, func(m Mount) bool { return m.Path == req.URL.Path }); i >= 0 {
			r.endpoint(r.cfg.Mounts[i]).ServeHTTP(w, req)
		} else {
			next.ServeHTTP(w, req)
		}
	})
}

// endpoint returns the WebSocket endpoint for m. If the endpoint is unavailable, the returned handler responds with the reason.
func (r *Runner) endpoint(m Mount) http.Handler {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch s := r.state.plugins[m.Plugin]; {
	case s == nil && r.state.failures[m.Plugin] == nil:
		return refusal(http.StatusNotFound,
			fmt.Sprintf("%s is not enabled on this node; run \"rabbitmq-plugins enable %[1]s\", or add it to enabled_plugins", m.Plugin))
	case !r.serving || r.suspended:
		return refusal(http.StatusServiceUnavailable, "this node does not accept clients at the moment; connect to another node or try again later")
	case s == nil || s.mounted[m.Path] == nil:
		return refusal(http.StatusServiceUnavailable, "this WebSocket endpoint could not start; see the node's log")
	default:
		return s.mounted[m.Path]
	}
}

func refusal(status int, text string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(httpcode.Writer(w), text, status) })
}

// changeBodyMax limits the body of a request to enable or disable plugins.
const changeBodyMax = 64 << 10

// ServeHTTP serves the control socket. GET returns the status. POST applies a plugins.Change and returns the new status.
func (r *Runner) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	status := r.Status()
	if req.Method == http.MethodPost {
		var change plugins.Change
		err := json.NewDecoder(io.LimitReader(req.Body, changeBodyMax)).Decode(&change)
		if err != nil {
			http.Error(w, "invalid plugin command: "+err.Error(), http.StatusBadRequest)
			return
		}
		r.cfg.Logger.Info("audit", "who", "local", "what", "plugins.change", "enable", change.Enable, "disable", change.Disable, "replace", change.Replace)
		if status, err = r.Change(change); err != nil {
			http.Error(w, fmt.Sprintf("%v. The plugins are unchanged.", err), http.StatusInternalServerError)
			return
		}
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(status); err != nil {
		r.cfg.Logger.Debug("cannot send the plugin status", "error", err)
	}
}
