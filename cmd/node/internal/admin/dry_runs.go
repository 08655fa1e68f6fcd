package admin

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/dryrun"
)

// dryRuns serves the dry runs of the commands in addCommands.
func (s *Server) dryRuns() http.Handler {
	mux := http.NewServeMux()
	for path, unchecked := range map[string]string{
		"/stop":     "",
		"/stopwait": "",
		"/reload":   "whether the node can start with its current configuration files",
	} {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			if unchecked != "" {
				dryrun.Unchecked(r.Context(), unchecked)
			}
			w.WriteHeader(http.StatusNoContent)
		})
	}
	mux.HandleFunc("POST /standalone", s.standAlone)
	mux.HandleFunc("POST /reset", s.resetHandler(func(ctx context.Context, o control.ResetRequest) (string, error) {
		return s.cfg.Resetter.Reset(ctx, o.Force)
	}))
	mux.HandleFunc("POST /join", s.resetHandler(func(ctx context.Context, o control.ResetRequest) (string, error) {
		return s.cfg.Resetter.Join(ctx, o.Other)
	}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r = dryrun.Begin(w, r); dryrun.Active(r.Context()) {
			mux.ServeHTTP(w, r)
		} else { // the prefix was percent-encoded
			http.NotFound(w, r)
		}
	})
}
