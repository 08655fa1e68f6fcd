package config

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

// mutualTLS returns the variables of an AMQP listener that verifies its clients.
func mutualTLS(t *testing.T) map[string]string {
	dir := t.TempDir()
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem")}
	tlstest.NewCA(t).Write(t, files, "n", time.Now())
	return map[string]string{
		"WARREN_TLS_LISTEN": "127.0.0.1:0", "WARREN_TLS_CERT": files.Cert, "WARREN_TLS_KEY": files.Key, "WARREN_TLS_CA": files.CA, "WARREN_TLS_VERIFY": "require",
	}
}

func requireIPv6(t *testing.T) {
	ln, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		t.Skipf("this machine has no IPv6 on loopback: %v", err)
	}
	ln.Close()
}

func TestListenersConflictOnlyWithinAFamily(t *testing.T) {
	requireIPv6(t)
	for flags, conflict := range map[string]bool{
		"--listen=0.0.0.0:1,[::1]:1": false, "--listen=127.0.0.1:1,[::]:1": false, "--listen=0.0.0.0:1 --metrics=[::1]:1": false,
		"--listen=0.0.0.0:1,127.0.0.1:1": true, "--listen=:1,[::1]:1": true, "--listen=0.0.0.0:1,:1": true,
		"--listen=0.0.0.0:1,[::]:1,[::1]:1": true, "--listen=[::]:1 --metrics=127.0.0.1:1": true,
	} {
		if _, err := (machine{}).check(strings.Fields(flags)...); (err != nil) != conflict || (conflict && !strings.Contains(err.Error(), "is also used by")) {
			t.Errorf("%s: %v", flags, err)
		}
	}
}

func TestIPv4AddressSurvivesOtherSettings(t *testing.T) {
	for line, want := range map[string]string{"0.0.0.0:1": "0.0.0.0:2", "1": ":2", "0.0.0.0:1,[::]:1": ":2"} {
		m := with("listeners.tcp.1 = " + line)
		m.environment = map[string]string{"RABBITMQ_NODE_PORT": "2"}
		if s, err := m.load(); err != nil || s.Node.Listen != want {
			t.Errorf("%s: listener %q, want %q: %v", line, s.Node.Listen, want, err)
		}
	}
	for secret, want := range map[string]string{"0123456789abcdef": "0.0.0.0:7947", "": "127.0.0.1:7947"} {
		s, err := with("distribution.listener.interface = 0.0.0.0").load("--secret=" + secret)
		if err != nil || s.Node.Peer != want || s.Node.Gossip != strings.Replace(want, "7947", "7946", 1) || hasWarning(s, "does not apply") {
			t.Errorf("secret %q: peer %q, warnings %q: %v", secret, s.Node.Peer, s.Warnings, err)
		}
	}
}

func TestDisplacedKeyIsServedOrNamed(t *testing.T) {
	const kolla = "management.listener.ip = 127.0.0.1; management.listener.port = 1; management.listener.ssl = true; management.ssl.certfile = c"
	for _, c := range []struct{ lines, key, value, named string }{
		{kolla, "management.ssl.ip", "", ""},
		{kolla + "; management.listener.ssl_opts.certfile = d", "management.ssl.ip", "", "management.listener.ip management.listener.port management.listener.ssl_opts.certfile"},
		{kolla + "; management.tcp.port = 2", "management.tcp.port", ":2", "management.listener.ip management.listener.port management.listener.ssl"},
		{"management.listener.port = 1; management.tcp.port = 2", "management.tcp.port", ":2,:1", ""},
		{"management.listener.port = 1; management.tcp.port = 1", "management.tcp.port", ":1", ""},
		{"management.listener.ip = ::1; management.tcp.port = 15672", "management.tcp.port", ":15672", "management.listener.ip"},
		{"prometheus.tcp.listener = 127.0.0.1:1; prometheus.tcp.port = 2", "prometheus.tcp.port", "127.0.0.1:1", "prometheus.tcp.port"},
		{"web_stomp.tcp.port = 1; web_stomp.port = 2", "web_stomp.port", ":1", "web_stomp.port"},
		{"web_mqtt.tcp.listener = none; web_mqtt.tcp.port = 2", "web_mqtt.tcp.port", "none", "web_mqtt.tcp.port"},
		{"mqtt.listeners.tcp = none; mqtt.listeners.tcp.1 = 1", "mqtt.listeners.tcp", "none", "mqtt.listeners.tcp.1"},
		{"max_connections = 1; connection_max = 2", "connection_max", "1", "connection_max"},
		{"max_connections = 1; connection_max = 1", "connection_max", "1", ""},
		{"disk_free_limit.relative = 2; disk_free_limit.absolute = 1GB", "disk_free_limit.relative", "1GB", "disk_free_limit.relative"},
		{"auth_backends.1 = internal; auth_backends.1.authz = http", "auth_backends.1", "internal", "auth_backends.1.authz"},
		{"seeds = a:1; expect = 2; cluster_formation.classic_config.nodes.1 = r@b", "seeds", "a:1", "cluster_formation.classic_config.nodes.1"},
		{"log.console.level = error; log.default.level = debug", "log.console.level", "error", ""},
		{"ssl_options.verify = verify_peer; ssl_options.fail_if_no_peer_cert = true", "ssl_options.verify", "require", ""},
	} {
		s, err := with(strings.Split(c.lines, "; ")...).load()
		if err != nil {
			t.Fatalf("%s: %v", c.lines, err)
		}
		var named []string
		for _, warning := range s.Warnings {
			if _, rest, ok := strings.Cut(warning, ": the value of "); ok {
				named = append(named, strings.Fields(rest)[0])
			}
		}
		if got := strings.Join(named, " "); got != c.named || (c.value != "" && textOf(s, c.key) != c.value) {
			t.Errorf("%s: %s = %q, want %q; names %q, want %q", c.lines, c.key, textOf(s, c.key), c.value, got, c.named)
		}
		if served := strings.Contains(s.Node.Management.TLSListen, "127.0.0.1:1"); served != (c.lines == kolla) {
			t.Errorf("%s: HTTPS on %q", c.lines, s.Node.Management.TLSListen)
		}
	}
}

func TestListenerOfAnUnlistedPluginIsNamed(t *testing.T) {
	for _, c := range []struct{ section, line, list, named string }{
		{"", "mqtt.listeners.tcp.1 = 1", "[].", "mqtt.listeners.tcp.1"},
		{"", "web_stomp.tcp.port = 1", "[rabbitmq_stomp].", "web_stomp.tcp.port"},
		{"{rabbitmq_prometheus, [{tcp_config, [{port, 1}]}]}", "", "[rabbitmq_management].", "rabbitmq_prometheus.tcp_config.port"},
		{"{rabbitmq_management, [{listener, [{port, 1}]}]}", "", "[].", "rabbitmq_management.listener.port"},
		{"{rabbitmq_management, [{listener, [{port, 1}]}]}", "", "[rabbitmq_management].", ""},
		{"{rabbit, [{tcp_listeners, [1]}]}", "management.tcp.port = 2", "[].", ""},
		{"", "mqtt.listeners.tcp.1 = 1", "[rabbitmq_web_mqtt].", ""},
		{"", "mqtt.listeners.tcp = none", "[].", ""},
	} {
		m := withAdvanced("["+c.section+"].", c.line)
		m.files["/etc/rabbitmq/enabled_plugins"] = c.list
		if s, err := m.load(); err != nil || hasWarning(s, c.named+" opens a port") != (c.named != "") {
			t.Errorf("%+v: warnings %q: %v", c, s.Warnings, err)
		}
	}
}

func TestAManagementAddressOnAllInterfacesBesideANarrowOneIsNamed(t *testing.T) {
	for lines, warns := range map[string]bool{
		"management.listener.port = 1; management.tcp.ip = 127.0.0.1":                             true,
		"management.listener.ip = 127.0.0.1; management.tcp.port = 2":                             true,
		"management.listener.port = 1; management.listener.ip = 0.0.0.0; management.tcp.ip = ::1": true,
		"management.tcp.port = 1,2":                                                                 false,
		"management.listener.port = 1; management.tcp.port = 2":                                     false,
		"management.listener.port = 1; management.listener.ip = ::1; management.tcp.ip = 127.0.0.1": false,
	} {
		if s, err := with(strings.Split(lines, "; ")...).load(); err != nil || hasWarning(s, "and so on all interfaces") != warns {
			t.Errorf("%s: warnings %q: %v", lines, s.Warnings, err)
		}
	}
}

func TestErlangsDefaultTLSVersionsApply(t *testing.T) {
	only13 := tlsfiles.Versions{Oldest: tls.VersionTLS13, Newest: tls.VersionTLS13}
	for value, limits := range map[string]bool{"['tlsv1.3']": true, "'tlsv1.3'": true, "['tlsv1.3', 'tlsv1.1']": true, "['tlsv1.2']": false, "['tlsv1.3', 'tlsv1.2']": false} {
		s, err := withAdvanced("[{ssl, [{protocol_version, "+value+"}]}].", "auth_ldap.ssl_options.versions.1 = tlsv1.2",
			"auth_oauth2.oauth_providers.a.issuer = https://a").check()
		if err != nil {
			t.Fatalf("%s: %v", value, err)
		}
		n := &s.Node
		for i, got := range []tlsfiles.Versions{
			n.TLS.Versions, n.Management.TLS.Versions, n.MetricsFiles.Versions, n.Protocols.WebMQTT.TLS.Versions,
			n.LinkTLS.AMQP091.Versions, n.LinkTLS.AMQP10.Versions, n.Auth.HTTPService.TLS.Versions, n.Auth.ProviderTLS["a"].Versions,
		} {
			if (got == only13) != limits {
				t.Errorf("%s: use %d has the versions %+v", value, i, got)
			}
		}
		if n.Auth.LDAPTLS.Versions.Oldest != tls.VersionTLS12 || !n.Auth.HTTPService.TLS.Wildcards {
			t.Errorf("%s changes other settings: %+v, %+v", value, n.Auth.LDAPTLS, n.Auth.HTTPService.TLS)
		}
	}
}

func TestKeyIsJudgedWithTheSettingsThatMakeItHarmless(t *testing.T) {
	const variables, list = "/etc/rabbitmq/rabbitmq-env.conf", "/etc/rabbitmq/enabled_plugins"
	mutual := mutualTLS(t)
	unverified := maps.Clone(mutual)
	delete(unverified, "WARREN_TLS_VERIFY")
	for _, c := range []struct {
		section, line, file, text string
		environment               map[string]string
		refused                   bool
	}{
		{section: "rabbit, [{ssl_options, [{crl_check, best_effort}]}]", environment: mutual},
		{section: "rabbit, [{ssl_options, [{crl_check, true}, {crl_cache, {ssl_crl_cache, {internal, [{http, 1}]}}}]}]", environment: unverified},
		{section: "rabbit, [{ssl_options, [{crl_check, true}]}]", environment: mutual, refused: true},
		{line: "ssl_options.crl_check = true\nmanagement.ssl.port = 1\nmanagement.ssl.verify = verify_peer", environment: unverified, refused: true},
		{line: "management.ssl.port = 1\nmanagement.ssl.crl_check = true", environment: mutual, refused: true},
		{line: "management.ssl.port = 1\nmanagement.ssl.crl_check = true", environment: unverified},
		{line: "amqp_client.ssl_options.verify = verify_none\namqp_client.ssl_options.crl_check = true", refused: true},
		{section: "rabbit, [{ssl_options, [{verify_fun, {a, b}}]}]", environment: unverified},
		{section: "rabbit, [{ssl_options, [{eccs, [secp384r1]}]}]"},
		{section: "rabbit, [{ssl_options, [{eccs, [secp384r1]}]}]", environment: unverified, refused: true},
		{line: "prevent_startup_if_node_was_reset = true\nexpect = 0\nseeds = 127.0.0.1:1"},
		{line: "prevent_startup_if_node_was_reset = true\nexpect = 3", refused: true},
		{section: "rabbit, [{tcp_listen_options, [{ip, {127,0,0,1}}]}]", line: "listeners.tcp.1 = 127.0.0.1:1"},
		{section: "rabbit, [{tcp_listen_options, [{ip, {127,0,0,1}}]}]", line: "listeners.tcp.1 = 127.0.0.1:1\nlisteners.tcp.2 = 2", refused: true},
		{section: "rabbitmq_mqtt, [{tcp_listen_options, [{ip, loopback}]}]", line: "mqtt.listeners.tcp.1 = 127.0.0.1:1"},
		{section: "rabbitmq_mqtt, [{tcp_listen_options, [{ip, loopback}]}]", line: "listeners.tcp.1 = 127.0.0.1:1", refused: true},
		{section: "kernel, [{inet_dist_listen_options, [{ip, loopback}]}]"},
		{section: "kernel, [{inet_dist_listen_options, [{ip, loopback}]}]", line: "secret = 0123456789abcdef", refused: true},
		{section: "rabbitmq_shovel, [{shovels, [{a, []}]}]", file: list, text: "[rabbitmq_management]."},
		{section: "rabbitmq_shovel, [{shovels, [{a, []}]}]", file: list, text: "[rabbitmq_shovel_management].", refused: true},
		{file: variables, text: "NODE_IP_ADDRESS=$(address)", line: "listeners.tcp.1 = 127.0.0.1:1"},
		{file: variables, text: "NODE_IP_ADDRESS=$(address)", section: "rabbit, [{tcp_listeners, [1]}]"},
		{file: variables, text: "NODE_IP_ADDRESS=$(address)", line: "listeners.tcp.1 = 1", refused: true},
		{file: variables, text: `SERVER_ADDITIONAL_ERL_ARGS="+S $(nproc):$(nproc)"`},
		{file: variables, text: `SERVER_ADDITIONAL_ERL_ARGS="+S 1:1 $(cat /more)"`, refused: true},
	} {
		m := with(c.line)
		if m.environment = c.environment; c.section != "" {
			m.files[advancedPath] = "[{" + c.section + "}]."
		}
		if c.file != "" {
			m.files[c.file] = c.text
		}
		if _, err := m.check(); (err != nil) != c.refused || (c.refused && !strings.Contains(fmt.Sprint(err), "waived_keys")) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
