package management

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/policy"
)

// maxUserTags is RabbitMQ's bound.
const maxUserTags = 32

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
	u, refusal := readUser(p["user"], f, s.cfg.Passwords)
	if refusal != nil {
		reply(w, http.StatusBadRequest, refusal)
		return
	}
	_, known := s.cfg.Access.User(u.Name)
	g, err := s.readGrants(u.Name, known, f)
	if err != nil {
		badRequest(w, err.Error())
		return
	}
	if err := s.cfg.Access.PutUser(r.Context(), u); err != nil {
		failed(w, err)
		return
	}
	s.audit(r, putEvent("user", known), userAttrs(&u)...)
	if err := s.grant(r.Context(), u.Name, g, func(what string, attrs ...any) { s.audit(r, what, attrs...) }); err != nil {
		failed(w, err)
		return
	}
	done(w, !known)
}

// grants are what a user's definition says beside who it is.
type grants struct {
	limits      map[string]int64
	permissions []auth.Permission
}

// readGrants reads "limits" and, of a user that is new, "permissions" by virtual host.
func (s *Server) readGrants(user string, known bool, f fields) (g grants, err error) {
	limits, err := f.object("limits")
	if err != nil {
		return g, err
	}
	permissions, err := f.object("permissions")
	if err != nil {
		return g, err
	}
	var reason string
	if g.limits, reason = readLimits(limits, limitsOfUsers, "user-limits"); reason != "" || known {
		return g, unfit(reason)
	}
	for _, vhost := range sortedKeys(permissions) {
		p, err := s.readPermission(user, vhost, permissions)
		if err != nil {
			return g, fmt.Errorf("permissions: %w", err)
		}
		g.permissions = append(g.permissions, p)
	}
	return g, nil
}

// readPermission reads what a user may do in a virtual host.
func (s *Server) readPermission(user, vhost string, permissions fields) (p auth.Permission, err error) {
	if !s.hasVHost(vhost) {
		return p, unfit(fmt.Sprintf("virtual host %q does not exist", vhost))
	}
	f, err := permissions.object(vhost)
	if err != nil {
		return p, err
	}
	rules, err := f.expressions("configure", "write", "read")
	if err != nil {
		return p, err
	}
	return auth.Permission{User: user, VHost: vhost, Configure: rules[0], Write: rules[1], Read: rules[2]}, nil
}

// object is a member that has members; nil when there is none, and for the empty list as which rabbitmqctl exports it.
func (f fields) object(key string) (fields, error) {
	switch v := f[key].(type) {
	case nil:
		return nil, nil
	case map[string]any:
		return v, nil
	case []any:
		if len(v) == 0 {
			return nil, nil
		}
	}
	return nil, unfit(key + " should be a map, actually was " + policy.Term(f[key]))
}

// grant gives them to a user, and tells what has changed.
func (s *Server) grant(ctx context.Context, user string, g grants, changed func(what string, attrs ...any)) error {
	old := s.cfg.Access.UserLimits(user)
	limits := make(map[string]int64) // those that are not named stay
	maps.Copy(limits, old)
	maps.Copy(limits, g.limits)
	if !maps.Equal(limits, old) {
		if err := s.cfg.Access.SetUserLimits(ctx, user, limits); err != nil {
			return err
		}
		changed("user.limits.set", "user", user, "limits", limits)
	}
	for _, p := range g.permissions {
		if err := s.cfg.Access.SetPermission(ctx, p); err != nil {
			return err
		}
		changed("permission.created", permissionAttrs(&p)...)
	}
	return nil
}

func userAttrs(u *auth.User) []any { return []any{"user", u.Name, "tags", strings.Join(u.Tags, ",")} }

// readUser reads a user. A password in it must be as the rule has it.
func readUser(name string, f fields, rule auth.PasswordRule) (u auth.User, refusal *detailedProblem) {
	var reason string
	u.Name = name
	if u.Tags, reason = tags(f); reason == "" {
		reason = secret(f, rule.Hashing, &u)
	}
	if reason != "" {
		return u, &detailedProblem{problem: problem{"bad_request", reason}}
	}
	if password, given := f["password"].(string); given {
		if err := rule.Check(password); err != nil {
			return u, &detailedProblem{problem{"bad_request", "credential_validation_failed"}, err.Error()}
		}
	}
	return u, nil
}

// tags reads a user's tags: a list, or a string with commas.
func tags(f fields) (list []string, reason string) {
	switch v := f["tags"].(type) {
	case nil:
		switch f["administrator"] { // of very old clients
		case nil:
			return nil, "tags_not_present"
		case true, "true":
			return []string{"administrator"}, ""
		}
		return nil, ""
	case string:
		for tag := range strings.SplitSeq(v, ",") {
			if tag != "" {
				list = append(list, strings.TrimSpace(tag))
			}
		}
	case []any:
		for _, tag := range v {
			text, ok := tag.(string)
			if !ok {
				return nil, "every tag must be a string, not " + written(tag)
			}
			list = append(list, strings.TrimSpace(text))
		}
	default:
		return nil, "tags should be a list or a string, actually was " + policy.Term(v)
	}
	if len(list) > maxUserTags {
		return nil, fmt.Sprintf("A user can have at most %d tags (received %d)", maxUserTags, len(list))
	}
	return list, ""
}

// secret reads a password or a hash of one. Without either the user has none
// that fits: it cannot log in with a password.
func secret(f fields, hashing string, u *auth.User) (reason string) {
	_, hasPassword := f["password"]
	_, hasHash := f["password_hash"]
	switch {
	case hasPassword && hasHash:
		return "both_password_and_password_hash_are_provided"
	case hasPassword:
		password, ok := f["password"].(string)
		if !ok {
			return "password must be a string" // the value is not repeated, because imports log this text
		}
		u.PasswordHash, u.HashingAlgorithm = auth.NewPasswordHash(hashing, password), hashing
	case hasHash:
		text, ok := f["password_hash"].(string) // null is none, and must not become an empty one
		hash, err := base64.StdEncoding.DecodeString(text)
		if err != nil || !ok {
			return "{not_base64," + policy.Term(f["password_hash"]) + "}"
		}
		u.PasswordHash = hash
		algorithm, ok := f.text("hashing_algorithm")
		if !ok || !slices.Contains([]string{"", auth.SHA256, auth.SHA512, auth.MD5, auth.PBKDF2}, algorithm) {
			return "unknown hashing algorithm " + policy.Term(f["hashing_algorithm"])
		}
		u.HashingAlgorithm = cmp.Or(algorithm, hashing)
	}
	return ""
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
