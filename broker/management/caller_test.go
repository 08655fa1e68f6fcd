package management

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
)

// as sends a request as the given user, with the user name as the password. If user is "", it sends no credentials.
func (w *world) as(user, request string) *httptest.ResponseRecorder {
	w.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	if user != "" {
		r.SetBasicAuth(user, user)
	}
	rec := httptest.NewRecorder()
	w.server.ServeHTTP(rec, r)
	return rec
}

// form posts a form and returns the response body.
func (w *world) form(path, values string) string {
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(values))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	rec := httptest.NewRecorder()
	w.server.ServeHTTP(rec, r)
	return rec.Body.String()
}

func (w *world) addUser(name, tag string, vhosts ...string) {
	w.users[name] = auth.User{Name: name, PasswordHash: auth.HashPassword(name, [4]byte{1}), Tags: strings.Fields(tag)}
	for _, vhost := range vhosts {
		w.permissions = append(w.permissions, auth.Permission{User: name, VHost: vhost, Configure: ".*", Write: ".*", Read: ".*"})
	}
}

func TestUnauthenticatedRequestsAreRefused(t *testing.T) {
	w := newWorld(t)
	w.health.MetadataReady = true
	w.addUser("none", "", "/")
	w.addUser("m", "management")
	for _, c := range []struct {
		name, user, request string
		code                int
		realm, body         string
	}{
		{"no credentials", "", "GET /api/overview", 401, basicChallenge, ""},
		{"an unknown user", "x", "GET /api/overview", 401, basicChallenge, `{"error":"not_authorized","reason":"Login failed"}`},
		{"no tag", "none", "GET /api/overview", 401, "", `{"error":"not_authorised","reason":"Not management user"}`},
		{"another right", "m", "GET /api/users", 401, "", `{"error":"not_authorised","reason":"Not administrator user"}`},
		{"the right one", "m", "GET /api/vhosts", 200, "", `[]`},
		{"OPTIONS needs no login", "", "OPTIONS /api/users", 200, "", ""},
		{"unknown path", "", "GET /api/nothing", 404, "", objectNotFound},
	} {
		got := w.as(c.user, c.request)
		if got.Code != c.code || got.Body.String() != c.body || got.Header().Get("WWW-Authenticate") != c.realm {
			t.Errorf("%s: %d %s %v", c.name, got.Code, got.Body, got.Header())
		}
	}
}

// A starting node may not have loaded the user yet.
func TestLoginIsUnavailableUntilUsersAreLoaded(t *testing.T) {
	w := newWorld(t)
	w.addUser("m", "management")
	for user, want := range map[string]int{"": 401, "guest": 503, "m": 200} {
		if got := w.as(user, "GET /api/whoami"); got.Code != want || (got.Code == 503 && got.Body.String() !=
			`{"error":"service_unavailable","reason":"this node is starting and has not loaded all users yet; try again shortly"}`) {
			t.Errorf("%q: %d %s, want %d", user, got.Code, got.Body, want)
		}
	}
	if w.log.Len() > 0 {
		t.Errorf("logged: %s", &w.log)
	}
}

// As in RabbitMQ, a remote login as guest gets the loopback error only if the password is correct.
func TestRemoteGuestGetsTheLoopbackError(t *testing.T) {
	w := newWorld(t)
	w.health.MetadataReady = true
	w.addUser("guest", "administrator")
	w.server.cfg.Authenticator = auth.New(auth.Config{
		User: w.User, VHost: func(string) bool { return true }, LoopbackUsers: auth.DefaultLoopbackUsers(),
		Permission: func(string, string) (auth.Permission, bool) { return auth.Permission{}, false },
	})
	w.rewire()
	for _, c := range []struct {
		from, password, realm string
		code                  int
		body                  string
	}{
		{"192.0.2.1:1234", "guest", "", 401, `{"error":"not_authorised","reason":"User can only log in via localhost"}`},
		{"192.0.2.1:1234", "other", basicChallenge, 401, `{"error":"not_authorized","reason":"Login failed"}`},
		{"127.0.0.1:1234", "guest", "", 200, `{"name":"guest","tags":["administrator"]}`},
	} {
		r := httptest.NewRequest(http.MethodGet, "/api/whoami", nil)
		r.RemoteAddr = c.from
		r.SetBasicAuth("guest", c.password)
		got := httptest.NewRecorder()
		w.server.ServeHTTP(got, r)
		if got.Code != c.code || got.Body.String() != c.body || got.Header().Get("WWW-Authenticate") != c.realm {
			t.Errorf("%s with %q: %d %s %v", c.from, c.password, got.Code, got.Body, got.Header())
		}
	}
}

func TestRoutesEnforceTagsAndVHostAccess(t *testing.T) {
	w := newWorld(t)
	w.do("PUT /api/vhosts/v")
	w.do(`PUT /api/vhost-limits/v/max-queues {"value":5}`)
	w.addUser("maker", "policymaker", "v")
	w.addUser("m", "management", "v")
	w.addUser("adm", "administrator", "v")
	for _, q := range []topology.Queue{
		{VHost: "v", Name: "mine", Exclusive: true, Owner: "7", Home: "n1"},
		{VHost: "v", Name: topology.ReplyTo + ".secret", Exclusive: true, Owner: "7", Home: "n1"},
	} {
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: q, ServerNamed: true}); err != nil {
			t.Fatal(err)
		}
	}
	const locked = "cannot obtain exclusive access to locked queue 'mine' in vhost 'v'"
	for _, c := range []struct {
		user, request string
		code          int
		want          string
	}{
		{"maker", `PUT /api/parameters/vhost-limits/v/limits {"value":{}}`, 401, "Not administrator user"},
		{"maker", "DELETE /api/parameters/vhost-limits/v/limits", 401, "Not administrator user"},
		{"maker", `PUT /api/global-parameters/cluster_name {"value":"x"}`, 401, "Not administrator user"},
		{"maker", "DELETE /api/global-parameters/cluster_name", 401, "Not administrator user"},
		{"maker", `PUT /api/global-parameters/own {"value":"x"}`, 201, ""},
		{"maker", `PUT /api/policies/v/p {"pattern":"(?:.?.?){1000}#","definition":{"max-length":1}}`, 400, "pattern is too large"},
		{"m", "GET /api/queues?page=1&use_regex=true&name=(.%3F){1000}", 400, "the regular expression is too large"},
		{"adm", `PUT /api/permissions/v/m {"configure":"(.?){1000}","write":"","read":""}`, 400, "the regular expression is too large"},
		{"m", "DELETE /api/queues/v/mine", 400, locked},
		{"m", "DELETE /api/queues/v/mine/contents", 400, locked},
		{"m", "GET /api/warren/queues/v/mine/messages", 400, locked},
		{"m", "GET /api/queues/v/" + topology.ReplyTo + ".secret", 404, objectNotFound},
		{"m", "GET /api/bindings/v?columns=destination", 200, `[{"destination":"mine"}]`},
		{"m", "GET /api/exchanges/v/amq.default/bindings/source?columns=destination", 200, `[{"destination":"mine"}]`},
		{"adm", "DELETE /api/queues/v/mine", 204, ""},
	} {
		if got := w.as(c.user, c.request); got.Code != c.code || !strings.Contains(got.Body.String(), c.want) {
			t.Errorf("%s: %s: %d %s, want %d %s", c.user, c.request, got.Code, got.Body, c.code, c.want)
		}
	}
}

func TestListsAreFilteredByCallerPermissions(t *testing.T) {
	w := newWorld(t)
	w.do("PUT /api/vhosts/v")
	w.do("PUT /api/vhosts/other")
	w.do(`PUT /api/vhost-limits/v/max-queues {"value":1}`)
	w.do(`PUT /api/vhost-limits/other/max-queues {"value":1}`)
	w.addUser("m", "management", "v")
	w.addUser("mon", "monitoring", "v")
	w.addUser("adm", "administrator")
	w.clients = []Connection{{Name: "c1", User: "m", VHost: "v"}, {Name: "c2", User: "mon", VHost: "v"}}
	w.consumers = []Consumer{
		{Queue: QueueName{"q", "v"}, Tag: "a", ChannelDetails: ChannelDetails{User: "m"}},
		{Queue: QueueName{"q", "v"}, Tag: "b", ChannelDetails: ChannelDetails{User: "mon"}},
		{Queue: QueueName{"q", "other"}, Tag: "c", ChannelDetails: ChannelDetails{User: "mon"}},
	}
	for _, c := range []struct {
		user, request string
		code          int
		want          string
	}{
		{"m", "GET /api/vhosts?columns=name", 200, `[{"name":"v"}]`},
		{"mon", "GET /api/vhosts?columns=name", 200, `[{"name":"/"},{"name":"other"},{"name":"v"}]`},
		{"m", "GET /api/exchanges?columns=vhost&page=1&page_size=1", 200, `"total_count":7`},
		{"mon", "GET /api/exchanges?columns=vhost&page=1&page_size=1", 200, `"total_count":7`},
		{"adm", "GET /api/exchanges?columns=vhost&page=1&page_size=1", 200, `"total_count":21`},
		{"m", "GET /api/exchanges/other", 401, "User not authorised to access virtual host"},
		{"m", "GET /api/exchanges/none", 404, objectNotFound},
		{"m", "GET /api/connections?columns=name", 200, `[{"name":"c1"}]`},
		{"mon", "GET /api/connections?columns=name", 200, `[{"name":"c1"},{"name":"c2"}]`},
		{"m", "GET /api/connections/c2", 401, "User not authorised to access object"},
		{"mon", "GET /api/connections/c1", 200, `"name":"c1"`},
		{"mon", "DELETE /api/connections/c1", 401, "User not authorised to access object"},
		{"m", "DELETE /api/connections/c1", 204, ""},
		{"m", "GET /api/consumers?columns=consumer_tag", 200, `[{"consumer_tag":"a"}]`},
		{"mon", "GET /api/consumers?columns=consumer_tag", 200, `[{"consumer_tag":"c"},{"consumer_tag":"a"},{"consumer_tag":"b"}]`},
		{"m", "GET /api/vhost-limits?columns=vhost", 200, `[{"vhost":"v"}]`},
		{"mon", "GET /api/vhost-limits?columns=vhost", 200, `[{"vhost":"other"},{"vhost":"v"}]`},
	} {
		got := w.as(c.user, c.request)
		if got.Code != c.code || !strings.Contains(got.Body.String(), c.want) || (got.Code == http.StatusNoContent && got.Body.Len() > 0) {
			t.Errorf("%s: %s is %d %s, want %d %s", c.user, c.request, got.Code, got.Body, c.code, c.want)
		}
	}
	if log := w.log.String(); !strings.Contains(log, `msg=audit who=m from=192.0.2.1:1234 what=connection.close`) {
		t.Errorf("the audit does not say who and from where: %s", log)
	}
}
