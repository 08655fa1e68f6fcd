package node_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

func TestMetricsOfQuotasAndPausedQueues(t *testing.T) {
	t.Parallel()
	n := live.Start(t, node.Config{Metrics: "127.0.0.1:0"}, "n1")[0]
	request := func(method, path, body string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, "http://guest:guest@"+n.HTTP+"/api/"+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode >= http.StatusMultipleChoices {
			t.Fatalf("%s %s: %s", method, path, response.Status)
		}
	}
	// Usage is measured periodically, so this polls.
	await := func(path string, lines ...string) {
		t.Helper()
		deadline := time.Now().Add(live.Patience)
		for _, line := range lines {
			for body := scrape(t, n, path); !strings.Contains(body, "\n"+line+"\n"); body = scrape(t, n, path) {
				if time.Now().After(deadline) {
					t.Fatalf("%s lacks %s:\n%s", path, line, body)
				}
				time.Sleep(20 * time.Millisecond)
			}
		}
	}
	request("PUT", "queues/%2F/durable", `{"durable":true}`)
	request("PUT", "queues/%2F/transient", `{"durable":false}`)
	request("POST", "exchanges/%2F/amq.default/publish", `{"routing_key":"durable","payload":"ten bytes.","payload_encoding":"string","properties":{}}`)
	request("PUT", "vhost-limits/%2F/max-stored-bytes", `{"value":1000}`)
	request("PUT", "user-limits/guest/max-publish-rate", `{"value":50}`)
	request("PUT", "queues/%2F/durable/pause", "")
	request("PUT", "queues/%2F/transient/pause", "")
	await("/metrics", "warren_queues_paused 2",
		`warren_quota_limit{name="/",quota="max-stored-bytes",scope="vhost"} 1000`,
		`warren_quota_usage{name="/",quota="max-stored-bytes",scope="vhost"} 10`,
		`warren_quota_limit{name="guest",quota="max-publish-rate",scope="user"} 50`)
	request("PUT", "queues/%2F/transient/resume", "")
	await("/metrics", "warren_queues_paused 1")
	await("/metrics/detailed?family=queue_metrics", `warren_queue_paused{queue="durable",vhost="/"} 1`, `warren_queue_paused{queue="transient",vhost="/"} 0`)
}
