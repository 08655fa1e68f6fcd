package charts

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
)

func TestProtocolsOpenTheirPortsOnlyWhenEnabled(t *testing.T) {
	const both = "protocols: {stomp: {enabled: true}, webMqtt: {enabled: true}}\n"
	for _, c := range []struct{ name, values, ports, env string }{
		{name: "defaults"},
		{name: "values reused from a chart without protocols", values: "protocols: null"},
		{"two protocols", both, "stomp:61613 web-mqtt:15675", "WARREN_STOMP_LISTEN=:61613 WARREN_WEB_MQTT_LISTEN=:15675"},
		{
			"with TLS", both + "tls: {existingSecret: c}", "stomp:61613 stomps:61614 web-mqtt:15675 web-mqtt-tls:15676",
			"WARREN_STOMP_LISTEN=:61613 WARREN_STOMP_TLS_LISTEN=:61614 WARREN_WEB_MQTT_LISTEN=:15675 WARREN_WEB_MQTT_TLS_LISTEN=:15676",
		},
		{"the stream protocol", "protocols: {stream: {enabled: true}}", "stream:5552", "WARREN_STREAM_LISTEN=:5552"},
		{
			"the stream protocol at an advertised address",
			"protocols: {stream: {enabled: true, advertisedHost: $(NODE).example.org, advertisedPort: 80, advertisedTlsPort: 443}}\ntls: {existingSecret: c}",
			"stream:5552 streams:5551", "WARREN_STREAM_LISTEN=:5552 WARREN_STREAM_TLS_LISTEN=:5551 WARREN_STREAM_ADVERTISED_HOST=$(WARREN_NAME).example.org " +
				"WARREN_STREAM_ADVERTISED_PORT=80 WARREN_STREAM_ADVERTISED_TLS_PORT=443",
		},
		{
			"AMQP over WebSocket", "protocols: {webAmqp: {enabled: true}, webSocketOrigins: [https://a, https://b]}", "",
			"WARREN_ENABLED_PLUGINS=rabbitmq_web_amqp WARREN_WEBSOCKET_ORIGINS=https://a,https://b",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			var container, service, policy, env []string
			add := func(list *[]string, name string, value any, separator string) {
				words := []string{"stomp", "mqtt", "stream", "plugins", "websocket"}
				if slices.ContainsFunc(words, func(w string) bool { return strings.Contains(strings.ToLower(name), w) }) {
					*list = append(*list, fmt.Sprint(name, separator, value))
				}
			}
			var numbers map[string]int32
			var admitted []string
			for _, object := range rendered(t, c.values) {
				switch o := decode(t, object).(type) {
				case *apps.StatefulSet:
					numbers = make(map[string]int32)
					for _, p := range o.Spec.Template.Spec.Containers[0].Ports {
						numbers[p.Name] = p.ContainerPort
						add(&container, p.Name, p.ContainerPort, ":")
					}
					for _, v := range o.Spec.Template.Spec.Containers[0].Env {
						add(&env, v.Name, v.Value, "=")
					}
				case *core.Service:
					for _, p := range o.Spec.Ports {
						add(&service, p.TargetPort.String(), p.Port, ":")
					}
				case *networking.NetworkPolicy:
					for _, p := range o.Spec.Ingress[1].Ports { // the rule for clients
						admitted = append(admitted, p.Port.String())
					}
				}
			}
			for _, name := range admitted {
				add(&policy, name, numbers[name], ":")
			}
			for what, got := range map[string][]string{"container": container, "Service": service, "NetworkPolicy": policy} {
				if strings.Join(got, " ") != c.ports {
					t.Errorf("%s ports %q, want %q", what, got, c.ports)
				}
			}
			if strings.Join(env, " ") != c.env {
				t.Errorf("environment %q, want %q", env, c.env)
			}
		})
	}
}

func TestMisspelledProtocolValuesAreRejected(t *testing.T) {
	for _, values := range []string{"protocols: {mqqt: {enabled: true}}", "protocols: {mqtt: true}", `protocols: {mqtt: {enabled: "false"}}`} {
		if _, err := Render(values, "Helm"); err == nil || !strings.Contains(err.Error(), "schema") {
			t.Errorf("%s: got %v, want a schema error", values, err)
		}
	}
}
