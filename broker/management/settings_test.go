package management

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

func TestEffectiveConfigUsesErlangTerms(t *testing.T) {
	w := newWorld(t)
	w.server.cfg.Settings = []Setting{{"heartbeat", "60"}, {"listeners.tcp.default", ":5672"}, {"zone", ""}}
	w.rewire()
	w.steps([]step{
		{"GET /api/config/effective", 200, "[{warren,[{heartbeat,<<\"60\">>},\n          {'listeners.tcp.default',<<\":5672\">>},\n          {zone,<<>>}]}]"},
	})
}

func TestAPIUsesConfiguredTagsAndLimitsAndPasswordHashing(t *testing.T) {
	w := newWorld(t)
	w.addUser("m", "administrator")
	c := &w.server.cfg
	c.ClusterTags, c.NodeTags = map[string]string{"region": "eu"}, map[string]string{"role": "spare"}
	c.SessionTimeout, c.MaxBodyBytes, c.Passwords.Hashing = 90*time.Minute, 200, auth.SHA512
	w.rewire()
	for _, x := range []struct {
		request, want string
	}{
		{"GET /api/overview?columns=cluster_tags,node_tags", `{"cluster_tags":{"region":"eu"},"node_tags":{"role":"spare"}}`},
		{"GET /api/whoami", `{"name":"m","tags":["administrator"],"login_session_timeout":90}`},
		{`PUT /api/users/u {"password":"secret","tags":""}`, ""},
		{`PUT /api/users/v {"password":"` + strings.Repeat("x", 200) + `","tags":""}`, `{"error":"bad_request","reason":"Exceeded HTTP request body size limit"}`},
		{"POST /api/definitions " + strings.Repeat(" ", 201), `{"error":"bad_request","reason":"Exceeded HTTP request body size limit"}`},
		{`PUT /api/global-parameters/cluster_tags {"value":{"region":"us"}}`, ""},
		{"GET /api/overview?columns=cluster_tags", `{"cluster_tags":{"region":"us"}}`},
	} {
		if got := w.as("m", x.request); got.Body.String() != x.want {
			t.Errorf("%s: %d %s, want %s", x.request, got.Code, got.Body, x.want)
		}
	}
	if u := w.users["u"]; u.HashingAlgorithm != auth.SHA512 || !u.CheckPassword("secret") {
		t.Errorf("%+v", u)
	}
	hash := base64.StdEncoding.EncodeToString(w.users["u"].PasswordHash)
	w.as("m", `PUT /api/users/x {"password_hash":"`+hash+`","tags":""}`) // without hashing_algorithm
	if u := w.users["x"]; !u.CheckPassword("secret") {
		t.Errorf("%+v", u)
	}
}
