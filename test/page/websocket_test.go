//go:build long

package page

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/docs"
	"github.com/warrenmq/warren/test/script"
)

// The example in docs/protocols/websocket.md must work in a browser. The page is served from a different port on localhost.
func TestWebSocketExample(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	document, err := os.ReadFile(filepath.Join(root, "docs", "protocols", "websocket.md"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	w := cluster.RunForTest(ctx, t, cluster.Options{Size: 1, Protocols: true})
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html></html>") }))
	defer site.Close()
	program := strings.ReplaceAll(docs.Blocks(string(document))[0].Text, "localhost:15672", w.Nodes[0].HTTP)
	if _, err := script.Run(ctx, script.Command{
		Argv: []string{"node", "websocket.mjs", site.URL, "{" + program + "}; undefined"},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	}); err != nil {
		t.Error(err)
	}
}
