package node_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

func TestConnectionLimitsDoNotApplyToDeclarationsOverHTTP(t *testing.T) {
	t.Parallel()
	n := live.Start(t, node.Config{RelaxedRedeclare: true}, "a")[0]
	for _, step := range []struct {
		method, path, body string
		want               int
	}{
		{"PUT", "vhost-limits/%2F/max-connections", `{"value":0}`, 204},
		{"PUT", "user-limits/guest/max-connections", `{"value":0}`, 204},
		{"PUT", "user-limits/guest/max-channels", `{"value":0}`, 204},
		{"PUT", "queues/%2F/q", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`, 201},
		{"PUT", "queues/%2F/q", `{"durable":true}`, 204}, // RelaxedRedeclare allows a different queue type
		{"PUT", "exchanges/%2F/x", `{}`, 201},
		{"POST", "bindings/%2F/e/x/q/q", `{}`, 201},
		{"DELETE", "bindings/%2F/e/x/q/q/~", "", 204},
		{"DELETE", "queues/%2F/q/contents", "", 204},
		{"DELETE", "queues/%2F/q", "", 204},
		{"DELETE", "exchanges/%2F/x", "", 204},
	} {
		r, err := http.NewRequestWithContext(t.Context(), step.method, "http://"+n.HTTP+"/api/"+step.path, strings.NewReader(step.body))
		if err != nil {
			t.Fatal(err)
		}
		r.SetBasicAuth("guest", "guest")
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode != step.want {
			t.Fatalf("%s %s: %d %s, want %d", step.method, step.path, response.StatusCode, body, step.want)
		}
	}
}
