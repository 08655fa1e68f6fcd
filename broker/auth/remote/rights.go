package remote

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
)

// rights are a user's by the word of the service, which is asked each time.
type rights struct {
	b        *Backend
	user, ip string
	own      []string // tags that the service gave it
	tags     string   // all that it has, as the service is told them
}

func (r *rights) Tags() []string { return r.own }

func (r *rights) MayEnter(vhost string) (bool, error) {
	return r.may(r.b.cfg.VHost, url.Values{"vhost": {vhost}, "ip": {r.ip}})
}

func (r *rights) May(a auth.Access, on auth.Resource) (bool, error) {
	kind := "queue"
	if on.Exchange {
		kind = "exchange"
	}
	return r.may(r.b.cfg.Resource, url.Values{"vhost": {on.VHost}, "resource": {kind}, "name": {on.PermissionName()}, "permission": {string(a)}})
}

func (r *rights) MayRoute(a auth.Access, exchange auth.Resource, routingKey string) (bool, error) {
	return r.may(r.b.cfg.Topic, url.Values{
		"vhost": {exchange.VHost}, "resource": {"topic"}, "name": {exchange.Name}, "permission": {string(a)}, "routing_key": {routingKey},
		"variable_map.username": {r.user}, "variable_map.vhost": {exchange.VHost},
	})
}

func (r *rights) may(address string, question url.Values) (bool, error) {
	question.Set("username", r.user)
	question.Set("tags", r.tags)
	answer, err := r.b.ask(context.Background(), address, question) // which ends it in time
	if err != nil {
		return false, err
	}
	verdict, reason, _ := strings.Cut(answer, " ")
	switch {
	case strings.EqualFold(answer, "allow"):
		return true, nil
	case !strings.EqualFold(verdict, "deny"):
		return false, r.b.failed(address, fmt.Errorf("unexpected response %.100q; expected allow or deny", answer))
	}
	r.b.denied(address, r.user, reason)
	if r.b.cfg.Disclose && reason != "" {
		return false, &auth.Refusal{Text: reason}
	}
	return false, nil
}
