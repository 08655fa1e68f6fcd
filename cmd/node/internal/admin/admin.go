// Package admin serves a node's control socket. Any process that can open the data directory has full access.
package admin

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node/internal/health"
	"github.com/warrenmq/warren/cmd/node/internal/operator"
	"github.com/warrenmq/warren/cmd/node/internal/reset"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/errcode/httpcode"
	"github.com/warrenmq/warren/internal/remedy"
)

// standAloneTimeout limits how long a node searches for its peers before it reconfigures itself as a single-node cluster.
const standAloneTimeout = 30 * time.Second

// adminBodyMax limits the request body of an admin command.
const adminBodyMax = 4 << 10

// Config holds the dependencies of a Server.
type Config struct {
	Name         string
	Settings     []control.Setting
	API, Plugins http.Handler
	Replication  *operator.Replication
	Health       *health.Checker
	Resetter     *reset.Resetter
	StandAlone   func(ctx context.Context, approve func(losses []string) error) error
	Reload       func() (control.Reload, error) // rereads the configuration
	ReloadError  string                         // see control.Self
	WaitToStop   func() (clusterStops bool)
	Halt         func() // starts a graceful shutdown
	Logger       *slog.Logger
}

// Server handles the requests on the control socket.
type Server struct {
	cfg       Config
	resetMu   sync.Mutex // held while checking a reset, join or reload command; acquired only with TryLock
	stopped   atomic.Bool
	joined    atomic.Bool
	reloading atomic.Bool
}

// New returns a Server.
func New(cfg Config) *Server { return &Server{cfg: cfg} }

// Stopped reports whether a stop command was received. If so, the node must not restart.
func (s *Server) Stopped() bool { return s.stopped.Load() }

// Joined records that the node belongs to a cluster. Until then, the server refuses the requests that need one.
func (s *Server) Joined() { s.joined.Store(true) }

// needsCluster reports whether a request can be served only by a member of a cluster.
func needsCluster(path string) bool {
	return !slices.Contains([]string{"/self", "/ready", "/settings", "/plugins", "/stop", dryrun.Path("/stop")}, path) &&
		!strings.HasPrefix(path, "/debug/")
}

// Run serves ln until ctx ends.
func (s *Server) Run(ctx context.Context, ln net.Listener) error {
	server := &http.Server{Handler: s.handler(), ReadHeaderTimeout: 5 * time.Second}
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (s *Server) handler() http.Handler {
	mux := http.NewServeMux()
	s.addQueries(mux)
	s.addCommands(mux)
	mux.Handle("POST /dry-run/", s.dryRuns())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := s.cfg.Health.Started(); err != nil && !s.joined.Load() && needsCluster(r.URL.Path) {
			http.Error(httpcode.Writer(w), err.Error(), http.StatusServiceUnavailable)
			return
		}
		if strings.HasPrefix(r.URL.EscapedPath(), "/api/") { // bypass mux, which would not preserve escaped slashes
			s.cfg.API.ServeHTTP(w, r)
			return
		}
		mux.ServeHTTP(httpcode.Writer(w), r)
	})
}

func (s *Server) addQueries(mux *http.ServeMux) {
	get := func(path string, result func(*http.Request) any) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if err := json.NewEncoder(w).Encode(result(r)); err != nil {
				s.cfg.Logger.Debug("cannot send a response on the control socket", "path", path, "error", err)
			}
		})
	}
	get("/status", func(r *http.Request) any {
		if r.URL.Query().Get("queues") == "true" {
			return s.cfg.Replication.WithQueues()
		}
		return s.cfg.Replication.Outline()
	})
	get("/self", func(*http.Request) any {
		r := s.cfg.Health.Report()
		return control.Self{
			Name: s.cfg.Name, Ready: r.Waiting == "", PID: os.Getpid(), Waiting: r.Waiting, Drained: r.Drained,
			Reloading: s.Reloading(), ReloadError: s.cfg.ReloadError, Seeded: s.cfg.Resetter.Seeded(),
		}
	})
	get("/digests", func(*http.Request) any { return s.cfg.Replication.Digests() })
	get("/settings", func(*http.Request) any { return append([]control.Setting{}, s.cfg.Settings...) })
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, _ *http.Request) {
		if err := s.cfg.Health.Readiness(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
}

// addCommands registers the commands that are available only on the control socket.
func (s *Server) addCommands(mux *http.ServeMux) {
	mux.Handle("GET /plugins", s.cfg.Plugins)
	mux.Handle("POST /plugins", s.cfg.Plugins)
	mux.HandleFunc("POST /stop", func(w http.ResponseWriter, _ *http.Request) {
		s.cfg.Logger.Info("audit", "who", "local", "what", "node.stop")
		s.stopped.Store(true)
		s.end(w)
	})
	mux.HandleFunc("POST /reload", s.reload)
	mux.HandleFunc("POST /stopwait", func(w http.ResponseWriter, _ *http.Request) {
		if err := json.NewEncoder(w).Encode(s.cfg.WaitToStop()); err != nil {
			s.cfg.Logger.Debug("cannot send the response to an admin command", "error", err)
		}
	})
	mux.HandleFunc("POST /standalone", s.standAlone)
	mux.HandleFunc("POST /reset", s.resetHandler(func(ctx context.Context, o control.ResetRequest) (string, error) {
		s.cfg.Logger.Info("audit", "who", "local", "what", "node.reset", "force", o.Force)
		return s.cfg.Resetter.Reset(ctx, o.Force)
	}))
	mux.HandleFunc("POST /join", s.resetHandler(func(ctx context.Context, o control.ResetRequest) (string, error) {
		s.cfg.Logger.Info("audit", "who", "local", "what", "node.join", "other", o.Other)
		return s.cfg.Resetter.Join(ctx, o.Other)
	}))
}

var errOnlyChecked = errors.New("the request was only checked")

// needsForce is the reason of a refusal, for a client that does not know the field losses.
const needsForce = "Nothing was changed, because this node may lack data that other nodes have. To list that data, run the command " +
	"with warrenctl 0.6.0 or later, or with `warren ctl` on this node. To give the data up, add --force there."

// standAlone responds with the losses of a forced boot. Without force, it refuses any loss.
func (s *Server) standAlone(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(context.Background(), standAloneTimeout)
	defer cancel()
	force, status, losses, reason, commands := r.URL.Query().Get("force") == "true", http.StatusOK, []string{}, "", []remedy.Command{}
	err := s.cfg.StandAlone(ctx, func(found []string) error {
		if losses = append(losses, found...); len(losses) > 0 && !force {
			status, reason = http.StatusPreconditionFailed, needsForce
			commands = append(commands, remedy.Run(remedy.Intended, "force_standalone_khepri_boot --force").On(s.cfg.Name))
		}
		if status != http.StatusOK || dryrun.Active(r.Context()) {
			return errOnlyChecked
		}
		s.cfg.Logger.Info("audit", "who", "local", "what", "node.standalone", "force", force, "losses", len(losses))
		return nil
	})
	if err != nil && !errors.Is(err, errOnlyChecked) {
		respond(w, err)
		return
	}
	body, _ := json.Marshal(map[string]any{"losses": losses, "reason": reason, "commands": commands}) // cannot fail for strings
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))                                         // lets the client finish reading before the node stops
	w.WriteHeader(status)
	_, failed := w.Write(body)
	if failed = errors.Join(failed, http.NewResponseController(w).Flush()); failed != nil {
		s.cfg.Logger.Debug("cannot send the response to an admin command", "error", failed)
	}
	if err == nil {
		s.cfg.Halt()
	}
}

// resetHandler handles reset and join commands, one at a time. After accepting a command, it stops the node.
func (s *Server) resetHandler(do func(context.Context, control.ResetRequest) (notNeeded string, err error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var command control.ResetRequest
		body, err := io.ReadAll(io.LimitReader(r.Body, adminBodyMax)) // read to EOF, because only then does net/http cancel r.Context() if the client disconnects
		if err = errors.Join(err, json.Unmarshal(body, &command)); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if !s.resetMu.TryLock() {
			respond(w, reset.ErrBusy)
			return
		}
		notNeeded, err := do(r.Context(), command)
		if err == nil && notNeeded == "" && !dryrun.Active(r.Context()) {
			s.end(w) // resetMu stays locked, so that later commands are refused
			return
		}
		s.resetMu.Unlock()
		if err != nil {
			respond(w, err)
		} else if err := json.NewEncoder(w).Encode(notNeeded); err != nil {
			s.cfg.Logger.Debug("cannot send the response to an admin command", "error", err)
		}
	}
}

// end sends the response and then stops the node.
func (s *Server) end(w http.ResponseWriter) {
	w.WriteHeader(http.StatusNoContent)
	if err := http.NewResponseController(w).Flush(); err != nil {
		s.cfg.Logger.Debug("cannot send the response to a stop command", "error", err)
	}
	s.cfg.Halt()
}

// respond writes the error of an admin command.
func respond(w http.ResponseWriter, err error) {
	status := http.StatusInternalServerError
	switch {
	case errors.Is(err, meta.ErrNotAlone):
		status = http.StatusConflict
	case errors.Is(err, reset.ErrServing):
		status = http.StatusPreconditionRequired
	case errors.Is(err, reset.ErrNotEmpty), errors.Is(err, reset.ErrNotAlone):
		status = http.StatusPreconditionFailed
	}
	body := []byte(err.Error())
	if commands := remedy.Of(err); commands != nil {
		body, _ = json.Marshal(map[string]any{"reason": err.Error(), "commands": commands}) // cannot fail for strings
	}
	http.Error(w, string(body), status)
}
