package management

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

func TestLoginAttemptsAreCounted(t *testing.T) {
	w := newWorld(t)
	w.server.cfg.Attempts.Sources = true
	w.do(`PUT /api/users/anna {"password":"geheim","tags":"management"}`)
	for _, password := range []string{"geheim", "falsch", "geheim"} {
		r := httptest.NewRequest("GET", "/api/whoami", nil)
		r.SetBasicAuth("anna", password)
		w.server.ServeHTTP(httptest.NewRecorder(), r)
	}
	forbidden := httptest.NewRequest("GET", "/api/users", nil)
	forbidden.SetBasicAuth("anna", "geheim")
	w.server.ServeHTTP(httptest.NewRecorder(), forbidden)
	w.server.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/api/whoami", nil)) // without credentials
	w.server.cfg.Attempts.Count("amqp091", &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}, "bob", true)

	w.steps([]step{
		{"GET /api/auth/attempts/n1", 200, `[{"protocol":"amqp091","auth_attempts":1,"auth_attempts_failed":0,"auth_attempts_succeeded":1},` +
			`{"protocol":"http","auth_attempts":4,"auth_attempts_failed":2,"auth_attempts_succeeded":2}]`},
		{"GET /api/auth/attempts/n1/source", 200, `[{"remote_address":"10.0.0.1","username":"bob","protocol":"amqp091","auth_attempts":1,"auth_attempts_failed":0,"auth_attempts_succeeded":1},` +
			`{"remote_address":"192.0.2.1","username":"anna","protocol":"http","auth_attempts":4,"auth_attempts_failed":2,"auth_attempts_succeeded":2}]`},
		{"GET /api/auth/attempts/nobody", 404, objectNotFound},
		{"GET /api/auth/attempts/n2", 200, `"not_available"`}, // n2 does not respond
		{"DELETE /api/auth/attempts/nobody", 404, objectNotFound},
		{"DELETE /api/auth/attempts/n1/source", 204, ""},
		{"GET /api/auth/attempts/n1", 200, "[]"},
		{"GET /api/auth/attempts/n1/source", 200, "[]"},
	})
}

// The response is delayed for a wrong password, but not for missing credentials or insufficient permissions.
func TestOnlyAFailedLoginHasAPenalty(t *testing.T) {
	w := newWorld(t)
	w.health.MetadataReady = true
	w.addUser("m", "management")
	penalties := 0
	w.server.cfg.Penalty = func(http.ResponseWriter, *http.Request) { penalties++ }
	w.rewire()
	for _, c := range []struct {
		user, request string
		want          int
	}{{"", "GET /api/whoami", 0}, {"m", "GET /api/whoami", 0}, {"m", "GET /api/users", 0}, {"nobody", "GET /api/whoami", 1}} {
		penalties = 0
		w.as(c.user, c.request)
		if penalties != c.want {
			t.Errorf("%q, %s: %d penalties, want %d", c.user, c.request, penalties, c.want)
		}
	}
}

// A node of another version may send a query that this node does not know. Such a query must not reset the counters.
func TestOnlyAResetQueryClearsLoginAttempts(t *testing.T) {
	w := newWorld(t)
	w.server.cfg.Attempts.Count("http", nil, "anna", true)
	if list := w.server.attempts.Local("something else"); list != nil {
		t.Errorf("%q", list)
	}
	if n := len(w.server.cfg.Attempts.Protocols()); n != 1 {
		t.Errorf("%d protocols are counted, want 1", n)
	}
	w.server.attempts.Local(nodequery.ResetAttempts)
	if len(w.server.cfg.Attempts.Protocols()) != 0 {
		t.Error("the attempts are still there")
	}
}

func TestNewPasswordsMustPassValidation(t *testing.T) {
	w := newWorld(t)
	w.server.cfg.Passwords = auth.PasswordRule{By: auth.MinPasswordLength, MinLength: 5}
	w.rewire()
	const refused = `{"error":"bad_request","reason":"credential_validation_failed","detail":"minimum required password length is 5"}`
	w.steps([]step{
		{`PUT /api/users/a {"password":"abcd","tags":""}`, 400, refused},
		{`PUT /api/users/a {"password":"abcde","tags":""}`, 201, ""},
		{`PUT /api/users/a {"password":"abcd","tags":""}`, 400, refused},
		{`PUT /api/users/b {"tags":""}`, 201, ""},
		{`PUT /api/users/c {"password_hash":"","tags":""}`, 201, ""},
		{`POST /api/definitions {"users":[{"name":"d","password":"abcd","tags":""}]}`, 400, "credential_validation_failed"},
	})
}
