// Package accounts serves users, permissions, limits and login attempts.
package accounts

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/xslices"
)

// Users serves users.
type Users struct {
	Defs       api.Catalog
	Audit      *auditlog.Log
	Access     Store
	Passwords  auth.PasswordRule
	Disconnect func(ctx context.Context, user, reason string) int
}

// Routes returns the route table.
func (s *Users) Routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/users", Tag: api.Administrator, Cost: api.Total, Handler: s.listUsers, Query: api.Listing + "with_vhosts", Response: []listedUser{}},
		{
			Match: "GET /api/users/without-permissions", Tag: api.Administrator,
			Cost: api.Total, Handler: s.usersWithoutPermissions, Query: api.Listing, Response: []UserJSON{},
		},
		{Match: "POST /api/users/bulk-delete", Tag: api.Administrator, Cost: api.Result, DryRun: api.Sandboxed, Handler: s.deleteUsers, Selects: true, Body: "users:array!"},
		{Match: "GET /api/users/{user}", Tag: api.Administrator, Handler: s.getUser, Response: UserJSON{}},
		{
			Match: "PUT /api/users/{user}", Tag: api.Administrator,
			DryRun: api.Sandboxed, Handler: s.putUser, Creates: true,
			Body: "password:string password_hash:string hashing_algorithm:string tags:array|string! limits:object permissions:object",
		},
		{Match: "DELETE /api/users/{user}", Tag: api.Administrator, Cost: api.Result, DryRun: api.Sandboxed, Handler: s.deleteUser},
		{Match: "GET /api/auth/hash_password/{password}", Tag: api.Administrator, Handler: s.hashPassword, Response: map[string]string{}},
	}
}

// Store holds the cluster's users and permissions. See management.Access.
type Store interface {
	definitions.Users
	Users() []auth.User
	DeleteUser(ctx context.Context, name string) error
	ClearPermission(ctx context.Context, user, vhost string) error
	ClearTopicPermission(ctx context.Context, user, vhost, exchange string) error
}

// UserJSON is a user in listings and exports.
type UserJSON struct {
	Name             string           `json:"name"`
	PasswordHash     string           `json:"password_hash"`
	HashingAlgorithm string           `json:"hashing_algorithm"`
	Tags             []string         `json:"tags"`
	Limits           map[string]int64 `json:"limits"`
}

func (s *Users) user(u auth.User) UserJSON {
	j := UserJSON{
		Name: u.Name, PasswordHash: base64.StdEncoding.EncodeToString(u.PasswordHash),
		HashingAlgorithm: cmp.Or(u.HashingAlgorithm, auth.SHA256), Tags: append([]string{}, u.Tags...),
		Limits: s.Access.UserLimits(u.Name),
	}
	if j.Limits == nil {
		j.Limits = map[string]int64{}
	}
	return j
}

// List returns all users.
func (s *Users) List(context.Context, api.Params) []UserJSON {
	return xslices.Map(s.Access.Users(), s.user)
}

// listedUser is an item of the user list.
type listedUser struct {
	UserJSON
	VHosts []string `json:"vhosts,omitempty"` // those in which the user has permissions; only on request
}

func (s *Users) listUsers(w http.ResponseWriter, r *http.Request, p api.Params) error {
	vhosts := make(map[string][]string)
	if r.URL.Query().Get("with_vhosts") == "true" {
		for _, x := range s.Access.Permissions() {
			vhosts[x.User] = append(vhosts[x.User], x.VHost)
		}
	}
	users := s.List(r.Context(), p)
	list := make([]listedUser, len(users))
	for i, u := range users {
		slices.Sort(vhosts[u.Name])
		list[i] = listedUser{u, vhosts[u.Name]}
	}
	return api.ReplyList(w, r, list)
}

func (s *Users) getUser(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	u, ok := s.Access.User(p["user"])
	if !ok {
		return api.ErrMissing
	}
	return api.Reply(w, s.user(u))
}

// isProtected reports whether the user has the "protected" tag, which forbids changes over HTTP. The control socket and imports can still
// change the user.
func (s *Users) isProtected(r *http.Request, name string) bool {
	u, _ := s.Access.User(name)
	return !api.CallerOf(r.Context()).Operator && slices.Contains(u.Tags, "protected")
}

const protectedReason = "Protected users cannot be modified via the HTTP API"

func (s *Users) putUser(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if s.isProtected(r, p["user"]) {
		return api.BadRequest(protectedReason).WithCode(errcode.PreconditionFailed)
	}
	f, err := api.Body(r)
	if err != nil {
		return err
	}
	u, reason, detail := spec.User(p["user"], f, s.Passwords)
	if reason != "" {
		return &api.Error{Status: http.StatusBadRequest, Body: api.DetailedProblem{Problem: api.Problem{Error: "bad_request", Reason: reason}, Detail: detail}}
	}
	_, known := s.Access.User(u.Name)
	if err := api.CheckNew(r, known, "user %q", u.Name); err != nil {
		return err
	}
	g, err := spec.UserGrants(u.Name, known, f, s.Defs.HasVHost)
	if err != nil {
		return api.BadRequest(err.Error()).WithCode(errcode.Of(err).Code)
	}
	if err := s.Access.PutUser(r.Context(), u); err != nil {
		return err
	}
	s.Audit.Record(r, audit.PutEvent("user", known), audit.UserAttrs(&u)...)
	s.Audit.WarnCaller(w, fmt.Sprintf("user %q", u.Name), spec.TagWarnings(u.Tags))
	if err := s.grant(r, u.Name, g); err != nil {
		return err
	}
	return api.Done(w, !known)
}

// grant stores a user's limits and permissions, and audits the changes.
func (s *Users) grant(r *http.Request, user string, g spec.Grants) error {
	if limits, changed := g.MergeLimits(s.Access.UserLimits(user)); changed {
		if err := s.Access.SetUserLimits(r.Context(), user, limits); err != nil {
			return err
		}
		s.Audit.Record(r, "user.limits.set", "user", user, "limits", limits)
	}
	for _, p := range g.Permissions {
		if err := s.Access.SetPermission(r.Context(), p); err != nil {
			return err
		}
		s.Audit.Record(r, "permission.created", audit.PermissionAttrs(&p)...)
	}
	return nil
}

func (s *Users) deleteUser(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if _, ok := s.Access.User(p["user"]); !ok {
		return api.ErrMissing
	}
	if s.isProtected(r, p["user"]) {
		return api.BadRequest(protectedReason).WithCode(errcode.PreconditionFailed)
	}
	if err := s.removeUser(r, p["user"]); err != nil {
		return err
	}
	return api.Done(w, false)
}

// removeUser deletes a user and closes its connections.
func (s *Users) removeUser(r *http.Request, name string) error {
	if err := s.Access.DeleteUser(r.Context(), name); err != nil {
		return err
	}
	s.Audit.Record(r, "user.deleted", "user", name)
	s.Disconnect(r.Context(), name, fmt.Sprintf("user '%s' is deleted", name))
	return nil
}

func (s *Users) usersWithoutPermissions(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	list := []UserJSON{}
	permitted := make(map[string]bool)
	for _, p := range s.Access.Permissions() {
		permitted[p.User] = true
	}
	for _, u := range s.Access.Users() {
		if !permitted[u.Name] {
			list = append(list, s.user(u))
		}
	}
	return api.ReplyList(w, r, list)
}

// deleteUsers deletes the listed users. It skips unknown and protected ones.
func (s *Users) deleteUsers(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	f, err := api.Body(r, "users")
	if err != nil {
		return err
	}
	list, ok := f["users"].([]any)
	if !ok {
		return api.BadRequest("users should be a list")
	}
	var names []string
	for _, one := range list {
		name, _ := one.(string)
		if _, known := s.Access.User(name); known && !s.isProtected(r, name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, name := range names {
		if err := s.removeUser(r, name); err != nil {
			return err
		}
	}
	return api.Done(w, false)
}

// hashPassword serves a password hash for use in a definitions file.
func (s *Users) hashPassword(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	hash := auth.NewPasswordHash(s.Passwords.Hashing, p["password"])
	return api.Reply(w, map[string]string{"ok": base64.StdEncoding.EncodeToString(hash)})
}
