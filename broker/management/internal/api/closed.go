package api

import (
	"net/http"
	"slices"
	"strings"
)

// A closed cluster, which is a standby or a fenced cluster, serves reads and its own administration. It refuses every other request, so a
// new route that changes something is refused until it is listed here.
var (
	// administration has the patterns, with everything below them, that change no definition, user or readable message.
	administration = []string{
		"/api/standby", "/api/login", "/api/warren/authenticate", "/api/auth/attempts", "/api/reset", "/api/connections",
		"/api/stream/connections", "/api/warren/nodes", "/api/warren/groups", "/api/warren/recovery", "/api/warren/replicas",
		"/api/warren/rebalance", "/api/rebalance", "/api/queues/quorum", "/api/warren/object-store", "/api/warren/warnings",
		"/api/warren/streams/{vhost}/{queue}/unavailable", // a fail-back cannot finish before unreadable messages are given up
	}
	// accounts has the patterns that change only the user in their path.
	accounts = []string{
		"/api/users/{user}", "/api/user-limits/{user}", "/api/permissions/{vhost}/{user}", "/api/topic-permissions/{vhost}/{user}",
	}
	// clientReads has the GET routes that connect a client, or test whether one could work.
	clientReads = []string{"/api/warren/vhosts/{vhost}/amqp", "/api/aliveness-test"}
)

func (e *Endpoint) under(patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return e.Pattern == p || strings.HasPrefix(e.Pattern, p+"/") })
}

// checkOpen refuses a request that a closed cluster does not serve.
func (s *Gate) checkOpen(e *Endpoint, p Params) error {
	if s.Closed == nil || (e.Method == get && !e.under(clientReads)) || e.under(administration) {
		return nil
	}
	reason, localUsers := s.Closed()
	if reason == "" || (e.under(accounts) && slices.Contains(localUsers, p["user"])) {
		return nil
	}
	return NewError(http.StatusConflict, "conflict", reason)
}
