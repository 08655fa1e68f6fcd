package management

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/spec"
)

type userJSON struct {
	Name             string           `json:"name"`
	PasswordHash     string           `json:"password_hash"`
	HashingAlgorithm string           `json:"hashing_algorithm"`
	Tags             []string         `json:"tags"`
	Limits           map[string]int64 `json:"limits"`
}

func (s *Server) user(u auth.User) userJSON {
	j := userJSON{
		Name: u.Name, PasswordHash: base64.StdEncoding.EncodeToString(u.PasswordHash),
		HashingAlgorithm: u.HashingAlgorithm, Tags: append([]string{}, u.Tags...),
		Limits: s.cfg.Access.UserLimits(u.Name),
	}
	if j.HashingAlgorithm == "" {
		j.HashingAlgorithm = auth.SHA256
	}
	if j.Limits == nil {
		j.Limits = map[string]int64{}
	}
	return j
}

func (s *Server) listUsers(w http.ResponseWriter, r *http.Request, _ params) {
	list := []userJSON{}
	for _, u := range s.cfg.Access.Users() {
		list = append(list, s.user(u))
	}
	replyList(w, r, list)
}

func (s *Server) getUser(w http.ResponseWriter, _ *http.Request, p params) {
	u, ok := s.cfg.Access.User(p["user"])
	if !ok {
		missing(w)
		return
	}
	reply(w, http.StatusOK, s.user(u))
}

// guarded tells whether a user has a tag that keeps it from being changed over HTTP. The command line may, and files of definitions.
func (s *Server) guarded(r *http.Request, name string) bool {
	u, _ := s.cfg.Access.User(name)
	return !callerOf(r.Context()).operator && slices.Contains(u.Tags, "protected")
}

const guardedText = "Protected users cannot be modified via the HTTP API"

func (s *Server) putUser(w http.ResponseWriter, r *http.Request, p params) {
	if s.guarded(r, p["user"]) {
		badRequest(w, guardedText)
		return
	}
	f, ok := body(w, r)
	if !ok {
		return
	}
	u, reason, detail := spec.User(p["user"], f, s.cfg.Passwords)
	if reason != "" {
		reply(w, http.StatusBadRequest, detailedProblem{problem{"bad_request", reason}, detail})
		return
	}
	_, known := s.cfg.Access.User(u.Name)
	g, err := spec.UserGrants(u.Name, known, f, s.hasVHost)
	if err != nil {
		badRequest(w, err.Error())
		return
	}
	if err := s.cfg.Access.PutUser(r.Context(), u); err != nil {
		failed(w, err)
		return
	}
	s.audit(r, audit.PutEvent("user", known), audit.UserAttrs(&u)...)
	if err := s.grant(r, u.Name, g); err != nil {
		failed(w, err)
		return
	}
	done(w, !known)
}

// grant stores a user's limits and permissions, and audits the changes.
func (s *Server) grant(r *http.Request, user string, g spec.Grants) error {
	if limits, changed := g.MergeLimits(s.cfg.Access.UserLimits(user)); changed {
		if err := s.cfg.Access.SetUserLimits(r.Context(), user, limits); err != nil {
			return err
		}
		s.audit(r, "user.limits.set", "user", user, "limits", limits)
	}
	for _, p := range g.Permissions {
		if err := s.cfg.Access.SetPermission(r.Context(), p); err != nil {
			return err
		}
		s.audit(r, "permission.created", audit.PermissionAttrs(&p)...)
	}
	return nil
}

func (s *Server) deleteUser(w http.ResponseWriter, r *http.Request, p params) {
	if _, ok := s.cfg.Access.User(p["user"]); !ok {
		missing(w)
		return
	}
	if s.guarded(r, p["user"]) {
		badRequest(w, guardedText)
		return
	}
	if s.removeUser(w, r, p["user"]) {
		done(w, false)
	}
}

// removeUser deletes a user and closes its connections; where it cannot, it answers the request.
func (s *Server) removeUser(w http.ResponseWriter, r *http.Request, name string) bool {
	if err := s.cfg.Access.DeleteUser(r.Context(), name); err != nil {
		failed(w, err)
		return false
	}
	s.audit(r, "user.deleted", "user", name)
	s.closeWhere(r.Context(), func(c *Connection) bool { return c.User == name }, fmt.Sprintf("user '%s' is deleted", name))
	return true
}
