package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/process"
)

// standAloneTimeout limits how long a node searches for its peers before it continues without them.
const standAloneTimeout = 30 * time.Second

// adminBodyMax limits the request body of an admin command.
const adminBodyMax = 4 << 10

// StandAlone makes this node continue without the other nodes (see meta.StandAlone), and then stops it.
func (n *Node) StandAlone(ctx context.Context) error {
	err := n.meta.StandAlone(ctx)
	if err == nil {
		n.halt()
	}
	return err
}

// adminCommands registers the commands and queries that are available only on the control socket.
func (n *Node) adminCommands(mux *http.ServeMux) {
	mux.HandleFunc("GET /settings", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(append([]control.Setting{}, n.cfg.Settings...)); err != nil {
			n.logger.Debug("cannot send the settings response", "error", err)
		}
	})
	mux.Handle("GET /plugins", n.plugins)
	mux.Handle("POST /plugins", n.plugins)
	mux.HandleFunc("POST /stop", func(w http.ResponseWriter, _ *http.Request) {
		n.logger.Info("audit", "who", "local", "what", "node.stop")
		n.stopped.Store(true)
		n.end(w)
	})
	mux.HandleFunc("POST /standalone", func(w http.ResponseWriter, _ *http.Request) {
		n.logger.Info("audit", "who", "local", "what", "node.standalone")
		ctx, cancel := context.WithTimeout(context.Background(), standAloneTimeout)
		defer cancel()
		if err := n.meta.StandAlone(ctx); err != nil {
			respond(w, err)
			return
		}
		n.end(w)
	})
	mux.HandleFunc("POST /reset", n.resetHandler(func(ctx context.Context, o control.Renewal) (string, error) {
		n.logger.Info("audit", "who", "local", "what", "node.reset", "force", o.Force)
		return n.reset(ctx, o.Force)
	}))
	mux.HandleFunc("POST /join", n.resetHandler(func(ctx context.Context, o control.Renewal) (string, error) {
		n.logger.Info("audit", "who", "local", "what", "node.join", "other", o.Other)
		return n.join(ctx, o.Other)
	}))
}

// resetHandler handles reset and join commands, one at a time, and stops the node after it accepts one.
func (n *Node) resetHandler(do func(context.Context, control.Renewal) (needless string, err error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var order control.Renewal
		body, err := io.ReadAll(io.LimitReader(r.Body, adminBodyMax)) // net/http notices a disconnect only after the body is read
		if err = errors.Join(err, json.Unmarshal(body, &order)); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if !n.resetMu.TryLock() {
			respond(w, errBusy)
			return
		}
		needless, err := do(r.Context(), order)
		if err == nil && needless == "" {
			n.end(w) // keeps the lock, so later commands are refused
			return
		}
		n.resetMu.Unlock()
		if err != nil {
			respond(w, err)
		} else if err := json.NewEncoder(w).Encode(needless); err != nil {
			n.logger.Debug("cannot send the response to an admin command", "error", err)
		}
	}
}

// end sends the response and then stops the node.
func (n *Node) end(w http.ResponseWriter) {
	w.WriteHeader(http.StatusNoContent)
	if err := http.NewResponseController(w).Flush(); err != nil {
		n.logger.Debug("cannot send the response to a stop command", "error", err)
	}
	n.halt()
}

// Obey runs an admin command.
func (l local) Obey(o management.Order, value string) error {
	n := l.n
	switch o {
	case management.SetWatermark:
		return setLimit(value, alarm.ParseWatermark, n.alarms.SetWatermark)
	case management.SetDiskFreeLimit:
		return setLimit(value, alarm.ParseDiskFreeLimit, n.alarms.SetDiskFreeLimit)
	case management.FreeMemory:
		l.n.log.EmptyCaches()
		process.ReleaseMemory()
		return nil
	case management.SuspendListeners:
		return n.suspendListeners()
	case management.ResumeListeners:
		if n.ineligible.is(maintenance) {
			return errors.New("the node is in maintenance mode; run warrenctl revive first")
		}
		return n.resumeListeners()
	}
	switch {
	case n.cfg.Log == nil:
		return errors.New("the log is managed by the program that embeds this node")
	case o == management.SetLogLevel:
		return n.cfg.Log.SetLevel(value)
	case o == management.RotateLog:
		return n.cfg.Log.Reopen()
	}
	return fmt.Errorf("this node does not support the admin command %s", o)
}

// setLimit parses and sets a memory or disk limit.
func setLimit(text string, parse func(string) (alarm.Limit, error), set func(alarm.Limit)) error {
	l, err := parse(text)
	if err == nil {
		set(l)
	}
	return err
}

// Status returns the same status as the control socket.
func (l local) Status() any { return l.n.outline() }

// respond writes the result of an admin command.
func respond(w http.ResponseWriter, err error) {
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, meta.ErrNotAlone):
		http.Error(w, err.Error(), http.StatusConflict)
	case errors.Is(err, errServes):
		http.Error(w, err.Error(), http.StatusPreconditionRequired)
	case errors.Is(err, errNotEmpty), errors.Is(err, errNotAlone):
		http.Error(w, err.Error(), http.StatusPreconditionFailed)
	default:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}
