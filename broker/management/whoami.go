package management

import (
	"context"
	"encoding/base64"
	"errors"
	"net"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/errcode"
)

// loginAPI serves logins with a password or an identity provider.
type loginAPI struct {
	loginPassword  func(ctx context.Context, user, password string, peer net.Addr) (*auth.Identity, error)
	methods        Login
	tokensOnly     bool
	sessionTimeout time.Duration
	gate           *api.Gate
}

func (s *loginAPI) routes() []api.Route {
	return []api.Route{
		{Match: "POST /api/warren/authenticate", Tag: api.Administrator, DryRun: api.AccessOnly, Handler: s.tryLogin, Body: "username:string! password:string!"},
		{Match: "GET /api/whoami", Tag: api.Management, Handler: s.whoami, Response: whoamiJSON{}},
		{
			Match: "POST /api/login", Tag: api.LoggingIn,
			DryRun: api.AccessOnly, Handler: s.login,
			Body: "username:string password:string resource:string page_url:string code:string code_verifier:string",
			Form: "application/x-www-form-urlencoded", Response: loginJSON{},
		},
		{Match: "DELETE /api/login", Tag: api.Management, DryRun: api.AccessOnly, Handler: s.logout},
		{Match: "GET /api/auth", Tag: api.Management, Handler: s.authSettings, Response: authJSON{}},
	}
}

// whoamiJSON describes the caller.
type whoamiJSON struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
	// SessionTimeout tells a browser when to ask for the password again.
	SessionTimeout int `json:"login_session_timeout,omitempty"` // minutes
}

func showCaller(c *api.Caller) whoamiJSON {
	if c.Operator {
		return whoamiJSON{Name: c.Name(), Tags: []string{api.TagAdministrator}}
	}
	return whoamiJSON{Name: c.Name(), Tags: append([]string{}, c.Tags...)}
}

func (s *loginAPI) whoami(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	who := showCaller(api.CallerOf(r.Context()))
	who.SessionTimeout = int(s.sessionTimeout / time.Minute)
	return api.Reply(w, who)
}

// maxFormBytes limits the size of a login form.
const maxFormBytes = 64 << 10

// loginJSON is the response to a successful login.
type loginJSON struct {
	Token tokenJSON  `json:"token"`
	User  whoamiJSON `json:"user"`
}

// tokenJSON is the Authorization header for a browser's later requests. The server keeps no session.
type tokenJSON struct {
	Scheme string  `json:"type"`
	Value  string  `json:"value"`
	Lasts  float64 `json:"expires_in,omitempty"` // seconds; 0 if unknown
}

// login checks the credentials in a form: a name and a password, or an identity provider's code.
func (s *loginAPI) login(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		return api.BadRequest("the request body must be a URL-encoded form of at most 64 KiB")
	}
	f := r.PostForm
	if !utf8.ValidString(f.Get("username")) {
		return api.BadRequest("the user name is not valid UTF-8")
	}
	if s.tokensOnly && !f.Has("code") {
		return api.Refuse(&api.Caller{From: r.RemoteAddr}, errcode.Unauthorized, api.BasicAuthDisabled)
	}
	given := tokenJSON{Scheme: "basic", Value: base64.StdEncoding.EncodeToString([]byte(f.Get("username") + ":" + f.Get("password")))}
	if f.Has("code") {
		var err error
		if given, err = s.exchangeCode(w, r); err != nil {
			return err
		}
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", given.Scheme+" "+given.Value)
	c, err := s.gate.Authenticate(w, r)
	s.gate.CountAttempt(r, err == nil)
	if err != nil {
		return err
	}
	w.Header().Set("Cache-Control", "no-store")
	return api.Reply(w, loginJSON{given, showCaller(c)})
}

// logout does nothing, because only the browser stores the credentials.
func (s *loginAPI) logout(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	return api.Done(w, false)
}

// tryLogin tests a user name and password as if a client on this node's own host had sent them.
func (s *loginAPI) tryLogin(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	f, err := api.Body(r, "username", "password")
	if err != nil {
		return err
	}
	texts, err := f.Strings("username", "password")
	if err != nil {
		return api.BadRequest(err.Error())
	}
	if _, err := s.loginPassword(r.Context(), texts[0], texts[1], &net.UnixAddr{Net: "unix"}); err != nil {
		reason := err.Error()
		if refused, ok := errors.AsType[*auth.Error](err); ok && refused.Reason != "" {
			reason = refused.Reason
		}
		return api.NewError(http.StatusForbidden, "forbidden", reason)
	}
	return api.Done(w, false)
}
