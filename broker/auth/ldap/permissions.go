package ldap

import (
	"context"

	"github.com/warrenmq/warren/broker/auth"
)

// permissions implements auth.Permissions by querying the LDAP server for every check.
type permissions struct {
	b    *Backend
	user *user
	tags []string
}

func (r *permissions) Tags() []string { return r.tags }

func (r *permissions) MayEnter(vhost string) (bool, error) {
	return r.may(r.b.vhost, "vhost", vhost, map[string]string{"vhost": vhost})
}

func (r *permissions) May(a auth.Access, on auth.Resource) (bool, error) {
	kind := "queue"
	if on.Exchange {
		kind = "exchange"
	}
	return r.may(r.b.resource, kind, on.Name, map[string]string{"vhost": on.VHost, "resource": kind, "name": on.PermissionName(), "permission": string(a)})
}

func (r *permissions) MayRoute(a auth.Access, exchange auth.Resource, routingKey string) (bool, error) {
	about := map[string]string{
		"vhost": exchange.VHost, "resource": "topic", "name": exchange.Name, "permission": string(a), "routing_key": routingKey,
		"variable_map.username": r.user.name, "variable_map.vhost": exchange.VHost,
	}
	if r.user.clientID != "" {
		about["variable_map.client_id"] = r.user.clientID
	}
	return r.may(r.b.topic, "topic", routingKey, about)
}

func (r *permissions) may(query check, what, name string, about map[string]string) (bool, error) {
	return r.b.evaluate(context.Background(), r.user, query, what, name, about) // b.evaluate sets its own timeout
}
