package management

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/api"
)

func TestParameters(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{`PUT /api/parameters/shovel/%2F/s {"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://"}}`, 201, ""},
		{`PUT /api/parameters/shovel/%2F/s {"value":{"src-uri":"amqps://h","src-queue":"a","dest-uri":"amqp://"}}`, 204, ""},
		{`GET /api/parameters/shovel/%2F/s`, 200, `{"value":{"dest-uri":"amqp://","src-queue":"a","src-uri":"amqps://h"},"vhost":"/","component":"shovel","name":"s"}`},
		{`PUT /api/parameters/none/%2F/s {"value":{}}`, 400, `Validation failed\n\ncomponent none not found\n`},
		{`PUT /api/parameters/policy/%2F/s {"value":{}}`, 400, "policies may not be set using this method"},
		{`PUT /api/parameters/shovel/%2F/s {}`, 400, "[{key_missing,value}]"},
		{`PUT /api/parameters/federation-upstream/%2F/f {"value":{"uri":[]}}`, 400, `Validation failed`},
		{`PUT /api/parameters/shovel/v/s {"value":{}}`, 404, "vhost_not_found"},
		{`PUT /api/parameters/vhost-limits/%2F/limits {"value":{"max-queues":5}}`, 201, ""},
		{`PUT /api/parameters/operator_policy/%2F/o {"value":{"pattern":"a","definition":{"max-length":5},"priority":0}}`, 201, ""},
		{`GET /api/vhost-limits/%2F`, 200, `[{"vhost":"/","value":{"max-queues":5}}]`},
		{`GET /api/parameters?columns=component`, 200, `[{"component":"operator_policy"},{"component":"shovel"},{"component":"vhost-limits"}]`},
		{`GET /api/parameters/vhost-limits/%2F`, 200, `[{"value":{"max-queues":5},"vhost":"/","component":"vhost-limits","name":"limits"}]`},
		{`GET /api/parameters/none`, 200, `[]`},
		{`DELETE /api/parameters/vhost-limits/%2F/limits`, 204, ""},
		{`DELETE /api/parameters/operator_policy/%2F/o`, 204, ""},
		{`DELETE /api/parameters/shovel/%2F/s`, 204, ""},
		{`DELETE /api/parameters/shovel/%2F/s`, 404, objectNotFound},
		{`GET /api/parameters`, 200, `[]`},
	})
}

func TestClusterNameRoutes(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{`GET /api/global-parameters`, 200, `[{"name":"cluster_name","value":"warren"},{"name":"internal_cluster_id","value":"c1"}]`},
		{`PUT /api/cluster-name {"name":"rabbits"}`, 204, ""},
		{`PUT /api/cluster-name {}`, 400, "[{key_missing,name}]"},
		{`GET /api/cluster-name`, 200, `{"name":"rabbits"}`},
		{`GET /api/overview?`, 200, `"cluster_name":"rabbits"`},
		{`PUT /api/global-parameters/my {"value":[1,2.5,{"a":null}]}`, 201, ""},
		{`GET /api/global-parameters/my`, 200, `{"name":"my","value":[1,2.5,{"a":null}]}`},
		{`DELETE /api/global-parameters/my`, 204, ""},
		{`DELETE /api/global-parameters/my`, 404, objectNotFound},
	})
}

func TestWhoamiAndLogin(t *testing.T) {
	w := newWorld(t)
	w.health.MetadataReady = true
	w.addUser("m", "management other")
	w.addUser("none", "")
	if got := w.as("m", "GET /api/whoami"); got.Body.String() != `{"name":"m","tags":["management","other"]}` {
		t.Error(got.Body)
	}
	for form, want := range map[string]string{
		"username=m&password=m":    `{"token":{"type":"basic","value":"bTpt"},"user":{"name":"m","tags":["management","other"]}}`,
		"username=m&password=x":    "Login failed",
		"username=none&password=x": "Login failed",
	} {
		if got := w.form("/api/login", form); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", form, got, want)
		}
	}
	w.server.cfg.Restrictions.Passwords = true
	w.rewire()
	if got := w.form("/api/login", "username=m&password=m"); !strings.Contains(got, api.BasicAuthDisabled) {
		t.Errorf("with passwords disabled: %s", got)
	}
}

func TestUsersWithoutPermissionsAndBulkDelete(t *testing.T) {
	w := newWorld(t)
	w.addUser("a", "", "/")
	w.addUser("b", "")
	w.addUser("c", "")
	w.steps([]step{
		{"GET /api/users/without-permissions?columns=name", 200, `[{"name":"b"},{"name":"c"}]`},
		{`POST /api/users/bulk-delete {"users":["d","d"]}`, 204, ""},
		{`POST /api/users/bulk-delete {"users":["b","c"]}`, 204, ""},
		{"GET /api/users?columns=name", 200, `[{"name":"a"}]`},
	})
}

func TestProtectedUsersAreNotChangedOverHTTP(t *testing.T) {
	w := newWorld(t)
	w.addUser("admin", "administrator")
	w.addUser("p", "protected")
	w.addUser("u", "")
	for request, want := range map[string]string{
		"PUT /api/users/p " + `{"password":"x","tags":""}`: "Protected users cannot be modified via the HTTP API",
		"DELETE /api/users/p":                              "Protected users cannot be modified via the HTTP API",
		`POST /api/users/bulk-delete {"users":["p","u"]}`:  "",
	} {
		if got := w.as("admin", request).Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: %s", request, got)
		}
	}
	w.steps([]step{
		{"GET /api/users?columns=name", 200, `[{"name":"admin"},{"name":"p"}]`},
		{"DELETE /api/users/p", 204, ""}, // the control socket is exempt
	})
}

// A script may send null as the password or its hash because a variable is unset. That must not clear the user's password.
func TestNullDoesNotClearAPassword(t *testing.T) {
	w := newWorld(t)
	w.addUser("u", "")
	before := w.users["u"].PasswordHash
	w.steps([]step{{"PUT /api/users/u " + `{"password_hash":null,"tags":"management"}`, 400, "not_base64"}})
	if after := w.users["u"].PasswordHash; len(before) == 0 || !slices.Equal(before, after) {
		t.Errorf("the hash %x became %x", before, after)
	}
}

func TestClearAllUserLimits(t *testing.T) {
	w := newWorld(t)
	w.addUser("u", "")
	w.steps([]step{
		{"PUT /api/user-limits/u/max-connections " + `{"value":3}`, 204, ""},
		{"PUT /api/user-limits/u/max-channels " + `{"value":3}`, 204, ""},
		{"DELETE /api/user-limits/u/all", 204, ""},
		{"GET /api/user-limits/u", 200, "[]"},
	})
}

func TestVHostDeletionProtection(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"PUT /api/vhosts/v", 201, ""},
		{"POST /api/vhosts/v/deletion/protection", 204, ""},
		{"DELETE /api/vhosts/v", 412, "protected from deletion"},
		{"GET /api/vhosts/v/deletion/protection", 200, `{"protected_from_deletion":true}`},
		{"DELETE /api/vhosts/v/deletion/protection", 204, ""},
		{"POST /api/vhosts/v/start/n1", 204, ""},
		{"POST /api/vhosts/v/start/n9", 400, "Unknown node: n9"},
		{"DELETE /api/vhosts/v", 204, ""},
		{"POST /api/vhosts/v/deletion/protection", 404, objectNotFound},
	})
}

func TestDeprecatedFeaturesInUseAreReported(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"GET /api/deprecated-features/used", 200, `[]`},
		{`PUT /api/queues/%2F/q {}`, 201, ""},
		{`PUT /api/policies/%2F/p {"pattern":"a","definition":{"ha-mode":"all"}}`, 201, ""},
		{"GET /api/deprecated-features/used?columns=name", 200, `[{"name":"classic_queue_mirroring"},{"name":"transient_nonexcl_queues"}]`},
		{"GET /api/feature-flags?", 200, `"name":"stream_queue"`},
		{"PUT /api/feature-flags/stream_queue/enable", 204, ""},
		{"PUT /api/feature-flags/none/enable", 400, "unsupported"},
	})
}

func TestExplainShowsTheSourceOfEachSetting(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{`PUT /api/queues/%2F/q {"durable":true,"arguments":{"x-queue-type":"quorum","x-max-length":100,"x-single-active-consumer":true}}`, 201, ""},
		{`PUT /api/policies/%2F/p {"pattern":"q","definition":{"max-length":50,"message-ttl":1000}}`, 201, ""},
		{`PUT /api/operator-policies/%2F/o {"pattern":"q","definition":{"message-ttl":2000}}`, 201, ""},
		{`GET /api/warren/queues/%2F/q/explain`, 200, `{"name":"q","vhost":"/","type":"quorum","policy":"p","operator_policy":"o","settings":[` +
			`{"key":"delivery-limit","value":20,"source":"default"},` +
			`{"key":"max-length","value":50,"source":"policy","overruled":{"argument":100}},` +
			`{"key":"message-ttl","value":1000,"source":"policy","overruled":{"operator policy":2000}},` +
			`{"key":"overflow","value":"drop-head","source":"default"},` +
			`{"key":"queue-type","value":"quorum","source":"argument"},{"key":"single-active-consumer","value":true,"source":"argument"}]}`},
		{`GET /api/warren/queues/%2F/none/explain`, 404, objectNotFound},
	})
}

func TestClearedClusterNameIsNotListed(t *testing.T) {
	w := newWorld(t)
	w.top.SetLevel(level.Sixth)
	w.steps([]step{ // older nodes do not know the record of a cleared name
		{`PUT /api/cluster-name {"name":"rabbits"}`, 204, ""},
		{`DELETE /api/global-parameters/cluster_name`, 204, ""},
		{`GET /api/global-parameters/cluster_name`, 200, `"value":"warren"`},
	})
	w.top.SetLevel(level.Seventh)
	w.steps([]step{
		{`DELETE /api/global-parameters/cluster_name`, 204, ""},
		{`GET /api/global-parameters`, 200, `[{"name":"internal_cluster_id","value":"c1"}]`},
		{`GET /api/global-parameters/cluster_name`, 404, "Not Found"},
		{`DELETE /api/global-parameters/cluster_name`, 404, "Not Found"},
		{`GET /api/cluster-name`, 200, `{"name":"warren"}`},
		{`GET /api/definitions`, 200, `"global_parameters":[]`},
		{`PUT /api/global-parameters/cluster_name {"value":"rabbits"}`, 201, ""},
		{`GET /api/cluster-name`, 200, `{"name":"rabbits"}`},
	})
}
