//go:build long

package page

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

// Browser clients for STOMP, MQTT and AMQP 0-9-1 exchange messages through different nodes.
func TestWebSocketClientsInABrowser(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	binary, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	modules := filepath.Join(root, "bin", "test", "node", "node_modules")
	site := httptest.NewServer(http.FileServer(http.Dir(modules))) // the application's web server
	defer site.Close()
	address, err := url.Parse(site.URL)
	if err != nil {
		t.Fatal(err)
	}
	// The browser resolves warren.test to loopback, but the nodes treat that name as a foreign origin.
	origin := "http://warren.test:" + address.Port()

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	w := cluster.NewForTest(t, cluster.Options{Protocols: true})
	for _, n := range w.Nodes[1:] { // skip the first node, so that it keeps the default rules for WebSocket origins
		n.Use("--websocket-origins", origin)
	}
	if err := w.Start(ctx); err != nil {
		t.Fatal(err)
	}
	var nodes []map[string]string
	for _, n := range w.Nodes {
		nodes = append(nodes, map[string]string{"http": n.HTTP, "amqp": n.AMQP, "webSTOMP": n.WebSTOMP, "webMQTT": n.WebMQTT})
	}
	endpoints, err := json.Marshal(nodes)
	if err != nil {
		t.Fatal(err)
	}
	cases, err := script.Run(ctx, script.Command{
		Argv: []string{"node", "clients.mjs", origin, string(endpoints), binary},
		Env:  []string{"NODE_PATH=" + modules, "WARREN_DATA=" + w.Nodes[0].Dir},
	})
	script.Report(t, cases, err)
}
