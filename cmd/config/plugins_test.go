package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestPluginFileIsUnderstoodOrRefused(t *testing.T) {
	for _, c := range []struct{ file, enabled, warning, checkError string }{
		{file: "[rabbitmq_mqtt\n# ,rabbitmq_stomp\n].\n", enabled: "rabbitmq_mqtt"},
		{file: "\ufeff[rabbitmq_mqtt,\r\n'rabbitmq_web_amqp']\r\n", enabled: "rabbitmq_mqtt rabbitmq_web_amqp"},
		{file: "[rabbitmq_stream, rabbitmq_stream_management].", enabled: "rabbitmq_stream rabbitmq_stream_management"},
		{file: "[rabbitmq_message_deduplication]."},
		{file: "[rabbitmq_top, rabbitmq_mqtt].", enabled: "rabbitmq_mqtt", warning: "rabbitmq_top is not available"},
		{file: "[rabbitmq_web_stomp_examples].", enabled: "rabbitmq_web_stomp", warning: "no example pages"},
		{file: "[rabbitmq-stomp].", warning: "did you mean rabbitmq_stomp?"},
		// These do not stop a node, because earlier releases started with them.
		{file: "[rabbitmq_email, rabbitmq_mqtt].", enabled: "rabbitmq_mqtt", warning: "rabbitmq_email", checkError: "rabbitmq_email is not available"},
		{file: "[rabbitmq_mqtt\n// ,rabbitmq_stomp\n].", warning: "line 2", checkError: "/etc/rabbitmq/enabled_plugins: line 2"},
	} {
		s, err := machine{files: map[string]string{"/etc/rabbitmq/enabled_plugins": c.file}}.load("--name", "n")
		if err != nil {
			t.Fatalf("%q: %v", c.file, err)
		}
		enabled, warnings, checked := strings.Join(s.Node.Protocols.Plugins, " "), strings.Join(s.Warnings, "\n"), s.CheckPlugins()
		if enabled != c.enabled {
			t.Errorf("%q enables %q, want %q", c.file, enabled, c.enabled)
		}
		if !strings.Contains(warnings, c.warning) || (warnings == "") != (c.warning == "") {
			t.Errorf("%q warns %q, want %q", c.file, warnings, c.warning)
		}
		if !strings.Contains(fmt.Sprint(checked), c.checkError) || (checked == nil) != (c.checkError == "") {
			t.Errorf("%q: the check returns %v, want %q", c.file, checked, c.checkError)
		}
	}
}

func TestErlangSectionDoesNotEnableAnUnlistedPlugin(t *testing.T) {
	const mqtt = "{rabbitmq_mqtt, [{tcp_listeners, [1883]}, {allow_anonymous, true}]}"
	for _, c := range []struct {
		section, list, enabled string
		warns                  bool
	}{
		{mqtt, "[rabbitmq_management].", "", true},
		{mqtt, "[].", "", true},
		{mqtt, "[rabbitmq_mqtt // malformed", "", true},
		{"{rabbitmq_stomp, [{ssl_listeners, [61614]}]}", "[rabbitmq_mqtt].", "rabbitmq_mqtt", true},
		{"{rabbitmq_web_stomp, [{port, 15674}]}", "[].", "", true},
		{"{rabbitmq_web_mqtt, [{tcp_config, [{port, 15675}]}]}", "[].", "", true},
		{"{rabbitmq_stream, [{tcp_listeners, [5552]}]}", "[].", "", true},
		{"{rabbitmq_mqtt, [{tcp_listeners, []}]}", "[].", "", false},
		{mqtt, "[rabbitmq_mqtt].", "rabbitmq_mqtt", false},
		{mqtt, "[rabbitmq_web_mqtt].", "rabbitmq_mqtt rabbitmq_web_mqtt", false},
		{mqtt, "", "rabbitmq_mqtt", false},
	} {
		m := withAdvanced("[" + c.section + "].")
		if c.list != "" {
			m.files["/etc/rabbitmq/enabled_plugins"] = c.list
		}
		s, err := m.load("--name", "n")
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		enabled, warnings := strings.Join(s.Node.Protocols.Configured(), " "), strings.Join(s.Warnings, "\n")
		if enabled != c.enabled || strings.Contains(warnings, "opens no port") != c.warns {
			t.Errorf("%+v enables %q, and warns %q", c, enabled, warnings)
		}
	}
}

func TestDisabledSectionDoesNotCloseAListenerOfRabbitMQConf(t *testing.T) {
	const mqtt, web = "mqtt.listeners.tcp.default = ", "web_mqtt.tcp.port = 15675"
	for _, c := range []struct{ line, section, open string }{
		{mqtt + "1883", "mqtt, [{tcp_listeners, [1883]}]", ":1883"},
		{mqtt + "1883", "mqtt, [{tcp_listeners, [1884, 1883]}]", ":1883"},
		{mqtt + "127.0.0.1:1883", "mqtt, [{tcp_listeners, [1883]}]", "127.0.0.1:1883"},
		{mqtt + "1883", `mqtt, [{tcp_listeners, [{"0.0.0.0", 1883}]}]`, ":1883"},
		{web, "web_mqtt, [{tcp_config, [{port, 15675}]}]", ":15675"},
		// 0.5.0 did not serve these addresses, so an upgrade must not open them.
		{mqtt + "1883", "mqtt, [{tcp_listeners, [1884]}]", ""},
		{mqtt + "1883", "mqtt, [{tcp_listeners, []}]", ""},
		{mqtt + "1883", `mqtt, [{tcp_listeners, [{"127.0.0.1", 1883}]}]`, ""},
		{web, `web_mqtt, [{tcp_config, [{ip, "127.0.0.1"}, {port, 15675}]}]`, ""},
		{"mqtt.listeners.tcp = none", "mqtt, [{tcp_listeners, [1883]}]", ""},
	} {
		m := withAdvanced("[{rabbitmq_"+c.section+"}].", c.line)
		m.files["/etc/rabbitmq/enabled_plugins"] = "[]."
		s, err := m.load("--name", "n")
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		open, warnings := "", strings.Join(s.Warnings, "\n")
		if p := &s.Node.Protocols; len(p.Configured()) > 0 {
			open = p.MQTT.Listen + p.WebMQTT.Listen
		}
		if open != c.open || !strings.Contains(warnings, "advanced.config") || (open != "" && strings.Contains(warnings, "replaces it")) {
			t.Errorf("%+v opens %q, and warns %q", c, open, warnings)
		}
	}
}
