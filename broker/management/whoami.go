package management

import (
	"encoding/base64"
	"net/http"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/auth"
)

// whoamiJSON is the caller as it is told of itself.
type whoamiJSON struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
	// SessionTimeout tells a browser when to ask for the password again.
	SessionTimeout int `json:"login_session_timeout,omitempty"` // min
}

func (c *Caller) json() whoamiJSON {
	if c.operator {
		return whoamiJSON{Name: c.name(), Tags: []string{tagAdministrator}}
	}
	return whoamiJSON{Name: c.name(), Tags: append([]string{}, c.tags...)}
}

func (s *Server) whoami(w http.ResponseWriter, r *http.Request, _ params) {
	who := callerOf(r.Context()).json()
	who.SessionTimeout = int(s.cfg.SessionTimeout / time.Minute)
	reply(w, http.StatusOK, who)
}

// maxFormBytes bounds the form of a login.
const maxFormBytes = 64 << 10

// loginJSON says who has logged in.
type loginJSON struct {
	Token tokenJSON  `json:"token"`
	User  whoamiJSON `json:"user"`
}

// tokenJSON is what a browser sends from then on, in the Authorization header; nothing is kept here.
type tokenJSON struct {
	Scheme string  `json:"type"`
	Value  string  `json:"value"`
	Lasts  float64 `json:"expires_in,omitempty"` // seconds; 0: nobody knows
}

// login checks the credentials in a form: a name and a password, or an identity provider's code.
func (s *Server) login(w http.ResponseWriter, r *http.Request, _ params) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		badRequest(w, "the request body must be a URL-encoded form of at most 64 KiB")
		return
	}
	f := r.PostForm
	if !utf8.ValidString(f.Get("username")) {
		badRequest(w, "the user name is not valid UTF-8")
		return
	}
	if s.cfg.Restrictions.Passwords && !f.Has("code") {
		s.refuse(w, &Caller{From: r.RemoteAddr}, basicAuthDisabled)
		return
	}
	given := tokenJSON{Scheme: "basic", Value: base64.StdEncoding.EncodeToString([]byte(f.Get("username") + ":" + f.Get("password")))}
	if f.Has("code") {
		var ok bool
		if given, ok = s.exchangeCode(w, r); !ok {
			return
		}
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", given.Scheme+" "+given.Value)
	c := s.authenticate(w, r)
	s.countAttempt(r, c != nil)
	if c == nil {
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	reply(w, http.StatusOK, loginJSON{given, c.json()})
}

// logout has nothing to do: a browser forgets by itself.
func (s *Server) logout(w http.ResponseWriter, _ *http.Request, _ params) { done(w, false) }

func (s *Server) version(w http.ResponseWriter, _ *http.Request, _ params) {
	reply(w, http.StatusOK, s.cfg.RabbitMQVersion)
}

// hashPassword is for definitions that are written by hand.
func (s *Server) hashPassword(w http.ResponseWriter, _ *http.Request, p params) {
	hash := auth.NewPasswordHash(s.cfg.Passwords.Hashing, p["password"])
	reply(w, http.StatusOK, map[string]string{"ok": base64.StdEncoding.EncodeToString(hash)})
}

// nothing answers with an empty list: of plugins' things that there are none of here.
func nothing(w http.ResponseWriter, r *http.Request, _ params) { replyList(w, r, []any{}) }

func (s *Server) usersWithoutPermissions(w http.ResponseWriter, r *http.Request, _ params) {
	list := []userJSON{}
	permissions := s.cfg.Access.Permissions()
	for _, u := range s.cfg.Access.Users() {
		if !slices.ContainsFunc(permissions, func(p auth.Permission) bool { return p.User == u.Name }) {
			list = append(list, s.user(u))
		}
	}
	replyList(w, r, list)
}

// deleteUsers deletes those that are there, and may be deleted.
func (s *Server) deleteUsers(w http.ResponseWriter, r *http.Request, _ params) {
	f, ok := body(w, r, "users")
	if !ok {
		return
	}
	list, ok := f["users"].([]any)
	if !ok {
		badRequest(w, "users should be a list")
		return
	}
	var names []string
	for _, one := range list {
		name, _ := one.(string)
		if _, known := s.cfg.Access.User(name); known && !s.guarded(r, name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, name := range names {
		if !s.removeUser(w, r, name) {
			return
		}
	}
	done(w, false)
}
