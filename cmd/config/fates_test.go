package config

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
)

// A key that matters in rabbitmq.conf also needs a parameter, or advanced.config could set it unnoticed.
func TestEveryRabbitMQKeyHasAFate(t *testing.T) {
	rows, counts := New().table, make(map[string]int)
	for _, pattern := range conf.RabbitMQ() {
		key := strings.ReplaceAll(pattern, "$", "1")
		switch f := fateOf(key, "true"); {
		case rows.reads(key):
			counts["applied"]++
		case f == fate{}:
			t.Errorf("%s is neither applied, harmless nor refused", pattern)
		case f.harmless && fateOf(key, "false").harmless:
			counts["harmless"]++
			continue
		default:
			counts["refused"]++
		}
		if !advanced.Covers(key) && !strings.HasPrefix(key, "mqtt.default_") { // RabbitMQ 4 ignores these two parameters
			t.Errorf("%s has no Erlang parameter", pattern)
		}
	}
	t.Log(counts)
}

func TestRestrictionStopsTheNodeUntilItIsWaived(t *testing.T) {
	const terms, keys, variables = advancedPath, "/etc/rabbitmq/rabbitmq.conf", "/etc/rabbitmq/rabbitmq-env.conf"
	mutual := mutualTLS(t) // without it, the TLS options would be harmless
	for _, c := range []struct{ file, text, name string }{
		{terms, `rabbit, [{ssl_options, [{verify_fun, {fun(_, _, S) -> {valid, S} end, "hunter2"}}]}]`, "rabbit.ssl_options.verify_fun"},
		{terms, `rabbit, [{ssl_options, [{novelty, true}]}]`, "rabbit.ssl_options.novelty"},
		{terms, `rabbit, [{ssl_options, [{eccs, [secp384r1, secp521r1]}]}]`, "rabbit.ssl_options.eccs"},
		{terms, `rabbit, [{ssl_options, [{sni_hosts, [{"a", [{verify, verify_peer}]}]}]}]`, "rabbit.ssl_options.sni_hosts"},
		{terms, `rabbit, [{ssl_options, [{cacerts, [<<1, 2>>]}]}]`, "rabbit.ssl_options.cacerts"},
		{terms, `rabbit, [{ssl_options, [{verify, verify_none}, {verify, verify_peer}]}]`, "rabbit.ssl_options.verify"},
		{terms, `rabbit, [{ssl_options, [{versions, [tlsv1]}]}]`, "rabbit.ssl_options.versions"},
		{terms, `rabbit, [{ssl_options, my:options()}]`, "rabbit.ssl_options"},
		{terms, `rabbit, [{ssl_options, verify_peer}]`, "rabbit.ssl_options"},
		{terms, `rabbit, [{tcp_listen_options, [{ip, {127,0,0,1}}]}]`, "rabbit.tcp_listen_options.ip"},
		{terms, `rabbit, [{tcp_listeners, [{{127,0,0,256}, 1}]}]`, "rabbit.tcp_listeners"},
		{terms, `rabbit, [{auth_mechanisms, []}]`, "rabbit.auth_mechanisms"},
		{terms, `rabbit, [{auth_backends, [rabbit_auth_backend_internal_loopback]}]`, "rabbit.auth_backends"},
		{terms, `rabbit, [{auth_backends, [{rabbit_auth_backend_internal, [rabbit_auth_backend_internal, rabbit_auth_backend_http]}]}]`, "rabbit.auth_backends"},
		{terms, `rabbit, [{loopback_users, [<<"CN=a,O=b">>]}]`, "rabbit.loopback_users"},
		{terms, `rabbit, [{default_pass, os:getenv("ABSENT")}]`, "rabbit.default_pass"},
		{terms, `rabbitmq_auth_backend_ldap, [{vhost_access_query, {in_team, "a"}}]`, "rabbitmq_auth_backend_ldap.vhost_access_query"},
		{terms, `rabbitmq_auth_backend_ldap, [{vhost_acess_query, {constant, false}}]`, "rabbitmq_auth_backend_ldap.vhost_acess_query"},
		{terms, `rabbitmq_mqtt, [{allow_anonymous, no}]`, "rabbitmq_mqtt.allow_anonymous"},
		{terms, `rabbitmq_shovel, [{shovels, [{a, [{uris, ["amqp://a:hunter2@b"]}]}]}]`, "rabbitmq_shovel.shovels"},
		{terms, `kernel, [{inet_dist_listen_options, [{ip, {10,0,0,1}}]}]`, "kernel.inet_dist_listen_options.ip"},
		{terms, `ssl, [{protocol_version, ['tlsv1.1']}]`, "ssl.protocol_version"},
		{keys, "ssl_options.key.PrivateKeyInfo = hunter2", "ssl_options.key.PrivateKeyInfo"},
		{keys, "queue_types.stream.enabled = false", "queue_types.stream.enabled"},
		{keys, "listeners.tcp.local = unix:/a:0", "listeners.tcp"},
		{keys, "ssl_options.ciphers.1 = DHE-RSA-AES256-GCM-SHA384", "ssl_options.ciphers"},
		{terms, `rabbit, [{ssl_options, [{crl_check, peer}]}]`, "rabbit.ssl_options.crl_check"},
		{terms, `rabbit, [{ssl_options, [{crl_cache, {ssl_crl_cache, {internal, [{http, 5000}]}}}]}]`, "rabbit.ssl_options.crl_cache"},
		{keys, "amqp_client.ssl_options.crl_check = true", "amqp_client.ssl_options.crl_check"},
		{keys, "auth_oauth2.oauth_providers.a.https.crl_check = true", "auth_oauth2.oauth_providers.a.https.crl_check"},
		{keys, "ssl_options.crl_sources.1 = http", "ssl_options.crl_sources.1"},
		{terms, `rabbitmq_stream, [{ssl_listen_options, [{verify, verify_peer}]}]`, "rabbitmq_stream.ssl_listen_options.verify"},
		{terms, `rabbit, [{tcp_listen_options, [{depth, 0}]}]`, "rabbit.tcp_listen_options.depth"},
		{terms, `rabbit, [{auth_mechanisms, ['GSSAPI']}]`, "rabbit.auth_mechanisms"},
		{terms, `rabbit, [{ssl_options, [{` + strings.Repeat("a", 600) + `, 1}]}]`, "rabbit.ssl_options"},
		{terms, `rabbitmq_auth_backend_ldap, [{other_bind, "cn=a hunter2"}]`, "rabbitmq_auth_backend_ldap.other_bind"},
		{variables, ": ${NODE_IP_ADDRESS:=127.0.0.1}", "NODE_IP_ADDRESS"},
		{variables, "export RABBITMQ_DEFAULT_PASS=$(cat /secret)", "RABBITMQ_DEFAULT_PASS"},
		{variables, "[ -f /more ] && . /more", "source"},
		{variables, "NODE_IP_ADDRESS=$(private-address)", "NODE_IP_ADDRESS"},
	} {
		if c.file == terms {
			c.text = "[{" + c.text + "}]."
		}
		m := machine{mutual, map[string]string{c.file: "\n" + c.text}}
		_, err := m.check("--lenient-config", "--waived-keys=other")
		if err == nil || !strings.HasPrefix(err.Error(), c.file+":2: "+c.name+" ") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want the place, the name and no secret", c.text, err)
		}
		if s, err := m.check("--waived-keys=other," + c.name); err != nil || !hasWarning(s, "it is waived") || !hasWarning(s, "other has no effect") {
			t.Errorf("%s, waived: %v, %q", c.text, err, s.Warnings)
		}
	}
}

func TestWaiverRemovesOnlyWhatCannotApply(t *testing.T) {
	s, err := withAdvanced("[{rabbit, [{tcp_listeners, my:ports()}, {auth_mechanisms, ['EXTERNAL']}]}].",
		"listeners.tcp.1 = 127.0.0.1:1", "waived_keys = rabbit.tcp_listeners, rabbit.auth_mechanisms").load()
	if err != nil || s.Node.Listen != "127.0.0.1:1" || textOf(s, "auth_mechanisms") != "EXTERNAL" {
		t.Errorf("listener %q, mechanisms %q: %v", s.Node.Listen, s.Node.Auth.Mechanisms, err)
	}
}

func TestSecondSourceOfDefinitionsNeverReplacesTheFirst(t *testing.T) {
	for value, refused := range map[string]bool{"none": false, `"/a.json"`: false, `"/b.json"`: true} {
		s, err := withAdvanced("[{rabbitmq_management, [{load_definitions, "+value+"}]}].", "load_definitions = /a.json").load()
		if (err != nil) != refused || s.definitions != "/a.json" {
			t.Errorf("%s: definitions %q: %v", value, s.definitions, err)
		}
	}
}

func TestClassicFileIsRefusedOnlyBesideAdvancedParameters(t *testing.T) {
	for text, refused := range map[string]bool{"[].": false, "[{rabbit, [{loopback_users, []}]}].": true} {
		m := machine{map[string]string{"RABBITMQ_CONFIG_FILE": "/a/my"}, map[string]string{"/a/my.config": "[{rabbit, [{heartbeat, 2}]}].", "/a/advanced.config": text}}
		if _, err := m.load(); (err != nil) != refused {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestErlangFlagsOverrideThePortVariable(t *testing.T) {
	m := machine{environment: map[string]string{"ERL_FLAGS": "-rabbit tcp_listeners [1]", "RABBITMQ_NODE_PORT": "2"}}
	if s, err := m.load(); err != nil || s.Node.Listen != ":1" {
		t.Errorf("listener %q: %v", s.Node.Listen, err)
	}
}

func TestClassicFileBesideNewerFilesIsRefused(t *testing.T) {
	m := with("heartbeat = 1")
	m.files["/etc/rabbitmq/rabbitmq.config"] = "[{rabbit, [{heartbeat, 2}]}]."
	if _, err := m.load(); err == nil || !strings.Contains(err.Error(), "would make RabbitMQ ignore /etc/rabbitmq/rabbitmq.conf") {
		t.Errorf("got %v", err)
	}
	for _, flag := range []string{"--waived-keys=rabbitmq.config", "--config=/etc/rabbitmq/rabbitmq.conf"} {
		if s, err := m.load(flag); err != nil || textOf(s, "heartbeat") != "1" || !hasWarning(s, "rabbitmq.config") {
			t.Errorf("%s: heartbeat %v: %v, %q", flag, s.Node.Heartbeat, err, s.Warnings)
		}
	}
}
