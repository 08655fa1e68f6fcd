package remote

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
)

// permissions implements auth.Permissions by querying the HTTP service for every check.
type permissions struct {
	b        *Backend
	user, ip string
	clientID string   // MQTT only
	own      []string // tags that the service assigned
	tags     string   // all of the user's tags, as sent to the service
}

func (r *permissions) Tags() []string { return r.own }

func (r *permissions) MayEnter(vhost string) (bool, error) {
	return r.may(r.b.cfg.VHost, url.Values{"vhost": {vhost}, "ip": {r.ip}})
}

func (r *permissions) May(a auth.Access, on auth.Resource) (bool, error) {
	kind := "queue"
	if on.Exchange {
		kind = "exchange"
	}
	return r.may(r.b.cfg.Resource, url.Values{"vhost": {on.VHost}, "resource": {kind}, "name": {on.PermissionName()}, "permission": {string(a)}})
}

func (r *permissions) MayRoute(a auth.Access, exchange auth.Resource, routingKey string) (bool, error) {
	params := url.Values{
		"vhost": {exchange.VHost}, "resource": {"topic"}, "name": {exchange.Name}, "permission": {string(a)}, "routing_key": {routingKey},
		"variable_map.username": {r.user}, "variable_map.vhost": {exchange.VHost},
	}
	if r.clientID != "" {
		params.Set("variable_map.client_id", r.clientID)
	}
	return r.may(r.b.cfg.Topic, params)
}

func (r *permissions) may(address string, params url.Values) (bool, error) {
	params.Set("username", r.user)
	params.Set("tags", r.tags)
	if r.clientID != "" {
		params.Set("client_id", r.clientID)
	}
	response, err := r.b.query(context.Background(), address, params) // b.query sets its own timeout
	if err != nil {
		return false, err
	}
	verdict, reason, _ := strings.Cut(response, " ")
	switch {
	case strings.EqualFold(response, "allow"):
		return true, nil
	case !strings.EqualFold(verdict, "deny"):
		return false, r.b.failed(address, fmt.Errorf("unexpected response %.100q; expected allow or deny", response))
	}
	r.b.denied(address, r.user, reason)
	if r.b.cfg.Disclose && reason != "" {
		return false, &auth.Refusal{Text: reason}
	}
	return false, nil
}
