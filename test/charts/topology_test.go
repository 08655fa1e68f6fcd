package charts

import (
	"bytes"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
)

func TestTopologyOperatorSecretHasTheGeneratedCredentials(t *testing.T) {
	const enabled = "topologyOperator: {secret: {enabled: true}}\n"
	secrets := make(map[string]*core.Secret)
	for _, object := range rendered(t, enabled) {
		if s, ok := decode(t, object).(*core.Secret); ok {
			secrets[s.Name] = s
		}
	}
	auth, s := secrets["warren-auth"], secrets["warren-topology"]
	if s == nil || s.Labels["rabbitmq.com/topology-operator"] != "true" || string(s.Data["uri"]) != "http://warren.default.svc:15672" {
		t.Fatalf("Secret %v", s)
	}
	for _, key := range []string{"username", "password"} {
		if len(s.Data[key]) == 0 || !bytes.Equal(s.Data[key], auth.Data[key]) {
			t.Errorf("%s is %q, want %q", key, s.Data[key], auth.Data[key])
		}
	}
	if _, err := Render(enabled+"auth: {existingSecret: users}", "Helm"); err == nil || !strings.Contains(err.Error(), "auth.existingSecret") {
		t.Errorf("with a password that the chart does not know: %v", err)
	}
}
