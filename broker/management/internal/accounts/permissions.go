package accounts

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/internal/broker/optional/grants"
	"github.com/warrenmq/warren/internal/errcode"
)

// Permissions serves permissions and topic permissions.
type Permissions struct {
	Defs   api.Catalog
	Audit  *auditlog.Log
	Access Store
}

// Routes returns the route table.
func (s *Permissions) Routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/users/{user}/permissions", Tag: api.Administrator, MustExist: true,
			Cost: api.Result, Handler: api.ListOf(s.List), Query: api.Listing, Response: []PermissionJSON{},
		},
		{
			Match: "GET /api/vhosts/{vhost}/permissions /api/permissions",
			Tag:   api.Administrator, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: api.ListOf(s.List), Query: api.Listing, Response: []PermissionJSON{},
		},
		{
			Match: "GET /api/users/{user}/topic-permissions", Tag: api.Administrator, MustExist: true,
			Cost: api.Result, Handler: api.ListOf(s.ListTopic), Query: api.Listing, Response: []TopicPermissionJSON{},
		},
		{
			Match: "GET /api/vhosts/{vhost}/topic-permissions /api/topic-permissions",
			Tag:   api.Administrator, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: api.ListOf(s.ListTopic), Query: api.Listing, Response: []TopicPermissionJSON{},
		},
		{
			Match: "GET /api/permissions/{vhost}/{user}", Tag: api.Administrator, VHost: api.VHostAccess,
			Handler: s.getPermission, Response: PermissionJSON{},
		},
		{
			Match: "PUT /api/permissions/{vhost}/{user}", Tag: api.Administrator, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.putPermission, Creates: true, Body: "configure:string! write:string! read:string!",
		},
		{Match: "DELETE /api/permissions/{vhost}/{user}", Tag: api.Administrator, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.deletePermission},
		{
			Match: "GET /api/topic-permissions/{vhost}/{user} /api/topic-permissions/{vhost}/{user}/{exchange}",
			Tag:   api.Administrator, VHost: api.VHostAccess,
			Cost: api.Result, Handler: s.getTopicPermissions, Query: api.Listing, Response: []TopicPermissionJSON{},
		},
		// As in RabbitMQ, a PUT takes the exchange name from the request body.
		{
			Match: "PUT /api/topic-permissions/{vhost}/{user} /api/topic-permissions/{vhost}/{user}/{exchange}",
			Tag:   api.Administrator, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.putTopicPermission, Creates: true, Body: "exchange:string! write:string! read:string!",
		},
		{
			Match: "DELETE /api/topic-permissions/{vhost}/{user} /api/topic-permissions/{vhost}/{user}/{exchange}",
			Tag:   api.Administrator, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.deleteTopicPermission,
		},
	}
}

// PermissionJSON is a user's permissions in a virtual host.
type PermissionJSON struct {
	User      string `json:"user"`
	VHost     string `json:"vhost"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

var _ api.Named = (*PermissionJSON)(nil)

// TopicPermissionJSON is a user's topic permissions on an exchange.
type TopicPermissionJSON struct {
	User     string `json:"user"`
	VHost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Write    string `json:"write"`
	Read     string `json:"read"`
}

var _ api.Named = (*TopicPermissionJSON)(nil)

// Names returns the fields matched by the "name" query parameter.
func (x *PermissionJSON) Names() []string { return []string{x.VHost, x.User} }

// Names returns the fields matched by the "name" query parameter.
func (x *TopicPermissionJSON) Names() []string { return []string{x.VHost, x.User, x.Exchange} }

// List returns the permissions that match the virtual host and user in the URL path.
func (s *Permissions) List(_ context.Context, p api.Params) []PermissionJSON {
	list := []PermissionJSON{}
	for _, x := range grants.Of(s.Access).PermissionsOf(p["user"], p["vhost"]) {
		if api.InScope(p, x.VHost, x.User) {
			list = append(list, PermissionJSON(x))
		}
	}
	slices.SortStableFunc(list, func(a, b PermissionJSON) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.User, b.User))
	})
	return list
}

// ListTopic returns the topic permissions that match the virtual host, user and exchange in the URL path.
func (s *Permissions) ListTopic(_ context.Context, p api.Params) []TopicPermissionJSON {
	list := []TopicPermissionJSON{}
	for _, x := range grants.Of(s.Access).TopicPermissionsOf(p["user"], p["vhost"]) {
		if e, one := p["exchange"]; api.InScope(p, x.VHost, x.User) && (!one || e == x.Exchange) {
			list = append(list, TopicPermissionJSON{x.User, x.VHost, x.Exchange, x.Write, x.Read})
		}
	}
	slices.SortStableFunc(list, func(a, b TopicPermissionJSON) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.User, b.User), cmp.Compare(a.Exchange, b.Exchange))
	})
	return list
}

func (s *Permissions) getPermission(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if x, exists := s.find(p); exists {
		return api.Reply(w, PermissionJSON(x))
	}
	return api.ErrMissing
}

// find returns the permission of the user and the virtual host in the URL path.
func (s *Permissions) find(p api.Params) (auth.Permission, bool) {
	return grants.Of(s.Access).Permission(p["user"], p["vhost"])
}

func (s *Permissions) getTopicPermissions(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if list := s.ListTopic(r.Context(), p); len(list) > 0 {
		return api.ReplyList(w, r, list)
	}
	return api.ErrMissing
}

func (s *Permissions) putPermission(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if !s.Defs.Exists(p, s.Access.User) {
		return api.BadRequest("vhost_or_user_not_found").WithCode(errcode.ObjectNotFound)
	}
	f, err := api.Body(r, "configure", "write", "read")
	if err != nil {
		return err
	}
	rules, err := f.Patterns("configure", "write", "read")
	if err != nil {
		return api.BadRequest(err.Error())
	}
	_, exists := s.find(p)
	if err := api.CheckNew(r, exists, "a permission for user %q in virtual host %q", p["user"], p["vhost"]); err != nil {
		return err
	}
	x := auth.Permission{User: p["user"], VHost: p["vhost"], Configure: rules[0], Write: rules[1], Read: rules[2]}
	err = s.Access.SetPermission(r.Context(), x)
	return s.Audit.Finish(w, r, err, !exists, "permission.created", audit.PermissionAttrs(&x)...)
}

func (s *Permissions) deletePermission(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if _, exists := s.find(p); !exists {
		return api.ErrMissing
	}
	err := s.Access.ClearPermission(r.Context(), p["user"], p["vhost"])
	return s.Audit.Finish(w, r, err, false, "permission.deleted", "user", p["user"], "vhost", p["vhost"])
}

func (s *Permissions) putTopicPermission(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if !s.Defs.Exists(p, s.Access.User) {
		return api.BadRequest("vhost_or_user_not_found").WithCode(errcode.ObjectNotFound)
	}
	f, err := api.Body(r, "exchange", "write", "read")
	if err != nil {
		return err
	}
	exchange, isText := f["exchange"].(string)
	if !isText {
		return api.BadRequest(f.NotString("exchange"))
	}
	rules, err := f.Patterns("write", "read")
	if err != nil {
		return api.BadRequest(err.Error())
	}
	known := len(s.ListTopic(r.Context(), api.Params{"vhost": p["vhost"], "user": p["user"], "exchange": exchange})) > 0
	if err := api.CheckNew(r, known, "a topic permission for user %q on exchange %q", p["user"], exchange); err != nil {
		return err
	}
	created := len(s.ListTopic(r.Context(), p)) == 0
	x := auth.TopicPermission{User: p["user"], VHost: p["vhost"], Exchange: exchange, Write: rules[0], Read: rules[1]}
	err = s.Access.SetTopicPermission(r.Context(), x)
	return s.Audit.Finish(w, r, err, created, "topic.permission.created", audit.TopicPermissionAttrs(&x)...)
}

func (s *Permissions) deleteTopicPermission(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if len(s.ListTopic(r.Context(), p)) == 0 {
		return api.ErrMissing
	}
	err := s.Access.ClearTopicPermission(r.Context(), p["user"], p["vhost"], p["exchange"])
	return s.Audit.Finish(w, r, err, false, "topic.permission.deleted", "user", p["user"], "vhost", p["vhost"], "exchange", p["exchange"])
}
