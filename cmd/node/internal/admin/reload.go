package admin

import (
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node/internal/reset"
)

// Reloading reports whether the node is stopping to apply a changed configuration.
func (s *Server) Reloading() bool { return s.reloading.Load() }

// reload rereads the configuration for start_app, and stops the node if the configuration has changed.
func (s *Server) reload(w http.ResponseWriter, _ *http.Request) {
	result, err := s.acceptReload()
	if err != nil {
		respond(w, err)
		return
	}
	body, err := json.Marshal(result)
	if err == nil {
		w.Header().Set("Content-Length", strconv.Itoa(len(body))) // the client must get the whole response before the socket closes
		_, err = w.Write(body)
	}
	if err := errors.Join(err, http.NewResponseController(w).Flush()); err != nil {
		s.cfg.Logger.Debug("cannot send the response to an admin command", "error", err)
	}
	if result.Restarting {
		s.cfg.Logger.Info("audit", "who", "local", "what", "node.reload")
		s.cfg.Halt()
	}
}

func (s *Server) acceptReload() (control.Reload, error) {
	// As in RabbitMQ, start_app does nothing on a running node. A node that is being removed must stay in maintenance mode.
	if r := s.cfg.Health.Report(); !r.Drained || r.Retiring || r.Waiting != "" || r.Stopping {
		return control.Reload{}, nil
	}
	if !s.resetMu.TryLock() {
		return control.Reload{}, reset.ErrBusy
	}
	result, err := s.cfg.Reload()
	if err != nil || !result.Restarting {
		s.resetMu.Unlock()
		return control.Reload{}, err
	}
	s.reloading.Store(true) // resetMu stays locked, so that later commands are refused
	return result, nil
}
