//go:build system

package config

import (
	"maps"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
	"github.com/warrenmq/warren/broker/protocol/stomp"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/plugins"
)

func TestEmptyConfigDisablesOptionalProtocolsAndKeepsTheirDefaults(t *testing.T) {
	s, err := machine{}.load()
	p := s.Node.Protocols
	if err != nil || len(p.Configured()) > 0 || p.STOMPSettings != stomp.DefaultConfig() || p.MQTTSettings != mqtt.DefaultConfig() {
		t.Errorf("%+v, %v", p, err)
	}
}

func TestSettingsThatEnableAProtocol(t *testing.T) {
	const file, list = "/etc/rabbitmq/enabled_plugins", "[rabbitmq_management,\n %% rabbitmq_stomp,\n rabbitmq_mqtt].\n"
	type m = map[string]string
	for _, c := range []struct {
		name               string
		files, environment m
		flags, want        string
	}{
		{name: "a listener key", files: with("mqtt.listeners.tcp.1 = 1884").files, want: plugins.MQTT},
		{name: "a TLS listener key", files: with("web_stomp.ssl.port = 15673").files, want: plugins.WebSTOMP},
		{name: "not other keys", files: with("mqtt.listeners.tcp = none", "stomp.default_user = a", "web_mqtt.ssl.certfile = c", "web_stomp.tcp.listener = none").files},
		{name: "RabbitMQ's file", files: m{file: list}, want: plugins.MQTT},
		{name: "the file beside the configuration", files: m{"/c/a.conf": "", "/c/enabled_plugins": list}, flags: "--config /c/a.conf", want: plugins.MQTT},
		{name: "not RabbitMQ's file if Warren has a configuration", files: m{file: list, "/etc/warren/warren.conf": ""}},
		{name: "not with --config none", files: m{file: list}, flags: "--config none"},
		{name: "the key before the file", files: m{file: list, "/etc/rabbitmq/rabbitmq.conf": "enabled_plugins = none"}},
		{name: "RabbitMQ's variable before the file", files: m{file: list}, environment: m{"RABBITMQ_ENABLED_PLUGINS": "rabbitmq_stomp"}, want: plugins.STOMP},
		{name: "RabbitMQ's file variable", files: m{"/p": list}, environment: m{"RABBITMQ_ENABLED_PLUGINS_FILE": "/p"}, want: plugins.MQTT},
		{name: "not a missing file", files: m{file: list}, environment: m{"RABBITMQ_ENABLED_PLUGINS_FILE": "/p"}},
		{name: "not unknown names in RabbitMQ's list", environment: m{"RABBITMQ_ENABLED_PLUGINS": "rabbitmq_shovel,community_plugin"}},
		{name: "the flag before all", files: m{file: list}, flags: "--enabled-plugins rabbitmq_web_amqp", want: plugins.WebAMQP},
	} {
		s, err := machine{c.environment, c.files}.load(strings.Fields(c.flags)...)
		if got := strings.Join(s.Node.Protocols.Configured(), " "); err != nil || got != c.want {
			t.Errorf("%s: got %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}

func TestProtocolKeys(t *testing.T) {
	type p = node.Protocols
	for lines, c := range map[string]struct {
		get  func(p) any
		want any
	}{
		"web_mqtt.tcp.ip = 127.0.0.1":                                  {func(p p) any { return p.WebMQTT.Listen }, "127.0.0.1:15675"},
		"web_stomp.port = 1":                                           {func(p p) any { return p.WebSTOMP.Listen }, ":1"},
		"web_stomp.ssl.listener = ::1:2":                               {func(p p) any { return p.WebSTOMP.TLSListen }, "[::1]:2"},
		"web_stomp.tcp.listener = 127.0.0.1:2\nweb_stomp.tcp.port = 3": {func(p p) any { return p.WebSTOMP.Listen }, "127.0.0.1:3"},
		"web_stomp.tcp.listener = none\nweb_stomp.tcp.port = 3":        {func(p p) any { return p.WebSTOMP.Listen }, node.Nowhere},
		"web_mqtt.ws_opts.idle_timeout = 2000":                         {func(p p) any { return p.WebMQTT.IdleTimeout }, 2 * time.Second},
		"web_mqtt.allow_origins.1 = https://a":                         {func(p p) any { return p.WebMQTT.Origins }, []string{"https://a"}},
		"mqtt.max_session_expiry_interval_seconds = infinity":          {func(p p) any { return p.MQTTSettings.MaxSessionExpiry }, uint32(mqtt.NeverExpires)},
		"anonymous_login_user = none":                                  {func(p p) any { return p.MQTTSettings.DefaultUser }, ""},
		"anonymous_login_user = a\nmqtt.default_user = b":              {func(p p) any { return p.MQTTSettings.DefaultUser }, "b"},
		"mqtt.ssl_cert_client_id_from = distinguished_name":            {func(p p) any { return p.MQTTSettings.CertClientID }, &auth.CertLogin{From: auth.DistinguishedName, SANType: auth.SANDNS}},
	} {
		s, err := with(lines).load()
		if got := c.get(s.Node.Protocols); err != nil || s.Node.Protocols.Invalid != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %v, %v, %v; want %v", lines, got, err, s.Node.Protocols.Invalid, c.want)
		}
	}
}

// Version 0.1.0 accepted any value for these keys, so a bad value must not prevent startup. It must not be silently ignored
// either.
func TestEveryProtocolKeyIsReadOrReported(t *testing.T) {
	for _, pattern := range conf.RabbitMQ() {
		if pluginOf(pattern) == "" {
			continue
		}
		key := strings.ReplaceAll(pattern, "$", "1")
		s, err := with(key + " = nonsense").load()
		read := slices.ContainsFunc(s.table, func(row *Setting) bool { return row.setAs == key })
		if err != nil || (!read && len(s.Warnings) == 0 && s.Node.Protocols.Invalid[pluginOf(key)] == nil) {
			t.Errorf("%s is ignored or stops the node: %v", key, err)
		}
	}
}

func TestMisconfiguredProtocolFailsTheConfigCheckButDoesNotPreventStartup(t *testing.T) {
	for lines, want := range map[string]string{
		"mqtt.listeners.tcp.1 = 5672":                                 "rabbitmq.conf:1: mqtt.listeners.tcp.1: address :5672 is also used by",
		"stomp.listeners.tcp.1 = 99999":                               `"99999" is not a valid address`,
		"mqtt.listeners.ssl.1 = 8883x":                                `"8883x" is not a valid address`,
		"web_mqtt.tcp.port = ws":                                      "rabbitmq_web_mqtt cannot start",
		"stomp.listeners.ssl.1 = 61614":                               "cannot set up TLS",
		"mqtt.allow_anonymous = no\nmqtt.listeners.tcp.1 = 1883":      `rabbitmq.conf:1: mqtt.allow_anonymous: invalid value "no"`,
		"stomp.default_pass = encrypted:AAAA\nweb_stomp.tcp.port = 1": "rabbitmq_stomp cannot start: /etc/rabbitmq/rabbitmq.conf:1: stomp.default_pass cannot be decrypted",
		"web_mqtt.ssl.crl_check = true\nweb_mqtt.ssl.verify = verify_peer\nweb_mqtt.tcp.port = 1": "ignoring it would weaken security",
	} {
		s, err := with(lines).load("--name", "n")
		if err == nil {
			err = s.Check()
		}
		if err != nil {
			t.Errorf("%s stops the server: %v", lines, err)
		} else if err := s.CheckPlugins(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", lines, err, want)
		}
	}
	s, err := with("mqtt.prefetch = many").load("--name", "n")
	if err != nil || s.CheckPlugins() != nil || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "mqtt.prefetch") {
		t.Errorf("an error in a protocol that is off: %v, warnings %q", err, s.Warnings)
	}
}

func TestMisspelledPluginGetsASuggestion(t *testing.T) {
	s, err := with("enabled_plugins = rabbitmq_mqt").load("--name", "n")
	if err != nil || len(s.Warnings) != 1 || !strings.HasSuffix(s.Warnings[0], "did you mean rabbitmq_mqtt?") {
		t.Errorf("got %v, warnings %q", err, s.Warnings)
	}
}

func TestStartupSkipsProtocolsMisconfiguredInAFile(t *testing.T) {
	t.Parallel()
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	c := trial{maps.Clone(isolated), map[string]string{
		"stomp.listeners.tcp.1": busy.Addr().String(), "mqtt.listeners.ssl.1": "127.0.0.1:0", "mqtt.prefetch": "0", "stomp.max_frame_size": "1",
	}}
	maps.DeleteFunc(c.flags, func(flag, _ string) bool { return strings.Contains(flag, "stomp") || strings.Contains(flag, "mqtt") })
	c.flags["data"] = t.TempDir()
	s, err := c.check()
	if err == nil {
		err = startAndStop(t.Context(), s)
	}
	if err != nil {
		t.Error(err)
	}
}
