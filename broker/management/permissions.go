package management

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/audit"
)

type permissionJSON struct {
	User      string `json:"user"`
	VHost     string `json:"vhost"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

type topicPermissionJSON struct {
	User     string `json:"user"`
	VHost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Write    string `json:"write"`
	Read     string `json:"read"`
}

func (x *permissionJSON) names() []string { return []string{x.VHost, x.User} }

func (x *topicPermissionJSON) names() []string { return []string{x.VHost, x.User, x.Exchange} }

func inScope(p params, vhost, user string) bool {
	v, oneVHost := p["vhost"]
	u, oneUser := p["user"]
	return (!oneVHost || v == vhost) && (!oneUser || u == user)
}

// permissions are those of the vhost and the user that the path names.
func (s *Server) permissions(_ context.Context, p params) []permissionJSON {
	list := []permissionJSON{}
	for _, x := range s.cfg.Access.Permissions() {
		if inScope(p, x.VHost, x.User) {
			list = append(list, permissionJSON(x))
		}
	}
	slices.SortStableFunc(list, func(a, b permissionJSON) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.User, b.User))
	})
	return list
}

func (s *Server) topicPermissions(_ context.Context, p params) []topicPermissionJSON {
	list := []topicPermissionJSON{}
	for _, x := range s.cfg.Access.TopicPermissions() {
		if e, one := p["exchange"]; inScope(p, x.VHost, x.User) && (!one || e == x.Exchange) {
			list = append(list, topicPermissionJSON{x.User, x.VHost, x.Exchange, x.Write, x.Read})
		}
	}
	slices.SortStableFunc(list, func(a, b topicPermissionJSON) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.User, b.User), cmp.Compare(a.Exchange, b.Exchange))
	})
	return list
}

// scoped answers a list under a vhost or a user, which must exist.
func scoped[T any](s *Server, list func(context.Context, params) []T) handler {
	return func(w http.ResponseWriter, r *http.Request, p params) {
		if !s.known(p) {
			missing(w)
			return
		}
		replyList(w, r, list(r.Context(), p))
	}
}

// known says whether the vhost and the user that a path names exist.
func (s *Server) known(p params) bool {
	if v, named := p["vhost"]; named && !s.hasVHost(v) {
		return false
	}
	if u, named := p["user"]; named {
		if _, ok := s.cfg.Access.User(u); !ok {
			return false
		}
	}
	return true
}

func (s *Server) getPermission(w http.ResponseWriter, r *http.Request, p params) {
	if list := s.permissions(r.Context(), p); len(list) == 1 {
		reply(w, http.StatusOK, list[0])
		return
	}
	missing(w)
}

func (s *Server) getTopicPermissions(w http.ResponseWriter, r *http.Request, p params) {
	if list := s.topicPermissions(r.Context(), p); len(list) > 0 {
		replyList(w, r, list)
		return
	}
	missing(w)
}

func (s *Server) putPermission(w http.ResponseWriter, r *http.Request, p params) {
	if !s.known(p) {
		badRequest(w, "vhost_or_user_not_found")
		return
	}
	f, ok := body(w, r, "configure", "write", "read")
	if !ok {
		return
	}
	rules, err := f.Patterns("configure", "write", "read")
	if err != nil {
		badRequest(w, err.Error())
		return
	}
	created := len(s.permissions(r.Context(), p)) == 0
	x := auth.Permission{User: p["user"], VHost: p["vhost"], Configure: rules[0], Write: rules[1], Read: rules[2]}
	err = s.cfg.Access.SetPermission(r.Context(), x)
	s.finish(w, r, err, created, "permission.created", audit.PermissionAttrs(&x)...)
}

func (s *Server) deletePermission(w http.ResponseWriter, r *http.Request, p params) {
	if len(s.permissions(r.Context(), p)) == 0 {
		missing(w)
		return
	}
	err := s.cfg.Access.ClearPermission(r.Context(), p["user"], p["vhost"])
	s.finish(w, r, err, false, "permission.deleted", "user", p["user"], "vhost", p["vhost"])
}

func (s *Server) putTopicPermission(w http.ResponseWriter, r *http.Request, p params) {
	if !s.known(p) {
		badRequest(w, "vhost_or_user_not_found")
		return
	}
	f, ok := body(w, r, "exchange", "write", "read")
	if !ok {
		return
	}
	exchange, isText := f["exchange"].(string)
	if !isText {
		badRequest(w, f.NotString("exchange"))
		return
	}
	rules, err := f.Patterns("write", "read")
	if err != nil {
		badRequest(w, err.Error())
		return
	}
	created := len(s.topicPermissions(r.Context(), p)) == 0
	x := auth.TopicPermission{User: p["user"], VHost: p["vhost"], Exchange: exchange, Write: rules[0], Read: rules[1]}
	err = s.cfg.Access.SetTopicPermission(r.Context(), x)
	s.finish(w, r, err, created, "topic.permission.created", audit.TopicPermissionAttrs(&x)...)
}

func (s *Server) deleteTopicPermission(w http.ResponseWriter, r *http.Request, p params) {
	if len(s.topicPermissions(r.Context(), p)) == 0 {
		missing(w)
		return
	}
	err := s.cfg.Access.ClearTopicPermission(r.Context(), p["user"], p["vhost"], p["exchange"])
	s.finish(w, r, err, false, "topic.permission.deleted", "user", p["user"], "vhost", p["vhost"], "exchange", p["exchange"])
}
