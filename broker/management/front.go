package management

import (
	"cmp"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/gzipped"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/standby"
)

// Front configures how the HTTP API is exposed on a network listener.
type Front struct {
	// Prefix is an optional prefix of every path, such as "/rabbit".
	Prefix string
	// Origins lists the allowed CORS origins. "*" allows any origin, without credentials. MaxAge is how long a browser
	// may cache a preflight response. The default is 30 minutes.
	Origins []string
	MaxAge  time.Duration
	// Headers are added to every response. A handler can override them.
	Headers map[string]string
	// Page serves the paths outside /api. It is optional.
	Page http.Handler
}

// Validate returns an error if the configuration is invalid.
func (f Front) Validate() error {
	if f.Prefix != "" && (!strings.HasPrefix(f.Prefix, "/") || strings.HasSuffix(f.Prefix, "/") || strings.Contains(f.Prefix, "%")) {
		return fmt.Errorf("invalid path prefix %q: it must start with a slash, and must not end with a slash or contain a percent sign", f.Prefix)
	}
	return nil
}

// Handler returns the handler for a network listener. Callers authenticate as users of the broker.
func (s *Server) Handler(f Front) http.Handler {
	f.MaxAge = cmp.Or(f.MaxAge, 30*time.Minute)
	compressed, page := gzipped.Handler(s), s.login.withLoginFiles(f.Page)
	ours := http.NewCrossOriginProtection() // prevents CSRF: browsers send cached credentials with requests from any page
	for _, origin := range f.Origins {
		if err := ours.AddTrustedOrigin(origin); err != nil && origin != "*" {
			s.cfg.Logger.Warn("invalid CORS origin; it grants no access to the HTTP API", "origin", origin, "error", err)
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range f.Headers {
			w.Header().Set(name, value)
		}
		path, ok := strings.CutPrefix(r.URL.EscapedPath(), f.Prefix)
		if ok && path == "" && f.Page != nil { // the UI's relative URLs need a trailing slash
			http.Redirect(w, r, f.Prefix+"/", http.StatusMovedPermanently)
			return
		}
		if !ok || !strings.HasPrefix(path, "/") {
			api.WriteError(w, api.ErrNoRoute)
			return
		}
		if f.Prefix != "" {
			r = withoutPrefix(r, f.Prefix)
		}
		if path != "/api" && !strings.HasPrefix(path, "/api/") {
			page(w, r)
			return
		}
		h := w.Header()
		h.Set("Cache-Control", "no-cache")
		h.Set("Vary", "accept, accept-encoding, origin")
		h.Set("X-Content-Type-Options", "nosniff")
		s.addCORSHeaders(h, r, &f)
		if err := ours.Check(r); err != nil && !(slices.Contains(f.Origins, "*") && needsPreflight(r)) {
			api.WriteError(w, api.NewError(http.StatusForbidden, "forbidden", err.Error()))
			return
		}
		if strings.HasPrefix(path, standby.LinkPath) { // the link compresses its own data
			s.ServeHTTP(w, r)
			return
		}
		compressed.ServeHTTP(w, r)
	})
}

// needsPreflight reports whether a browser sends a CORS preflight before this cross-origin request. Such a request is safe from CSRF even
// if all origins are allowed: when the preflight response allows "*", the browser does not send the request with cached credentials.
func needsPreflight(r *http.Request) bool {
	kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return r.Method != http.MethodPost || (err == nil && kind == "application/json")
}

func withoutPrefix(r *http.Request, prefix string) *http.Request {
	r = r.Clone(r.Context())
	r.URL.Path = strings.TrimPrefix(r.URL.Path, prefix)
	r.URL.RawPath = strings.TrimPrefix(r.URL.RawPath, prefix)
	return r
}

func (s *Server) addCORSHeaders(h http.Header, r *http.Request, f *Front) {
	origin := r.Header.Get("Origin")
	switch {
	case origin == "", origin == "null", origin == "*":
		return
	case slices.Contains(f.Origins, origin):
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
	case slices.Contains(f.Origins, "*"):
		h.Set("Access-Control-Allow-Origin", "*")
	default:
		return
	}
	if r.Method != http.MethodOptions {
		h.Add("Access-Control-Expose-Headers", errcode.Header)
		return
	}
	if methods := s.gate.AllowedMethods(r); methods != "" {
		h.Set("Access-Control-Allow-Methods", methods)
	}
	if sampling := r.Header.Get("Access-Control-Request-Headers"); sampling != "" {
		h.Set("Access-Control-Allow-Headers", sampling)
	}
	h.Set("Access-Control-Max-Age", strconv.Itoa(int(f.MaxAge.Seconds())))
}
