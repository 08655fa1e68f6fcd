//go:build long

package streams

import (
	"net/http"
	"os/exec"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
)

func warren(t *testing.T, args ...string) *exec.Cmd {
	binary, err := cluster.Binary()
	check(t, err)
	return exec.CommandContext(t.Context(), binary, args...)
}

// ctl runs a warrenctl command on a node, and returns its output.
func ctl(t *testing.T, n *cluster.Node, args ...string) string {
	t.Helper()
	out, err := warren(t, append([]string{"ctl", "--data", n.Dir}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("warrenctl %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// api sends an HTTP API request that must succeed.
func api(t *testing.T, n *cluster.Node, method, path, body string) []byte {
	t.Helper()
	status, response, err := httpcall.Do(limited(t), http.DefaultClient, method, "http://guest:guest@"+n.HTTP+"/api/"+path, body)
	check(t, err)
	if status >= 300 {
		t.Fatalf("%s %s: %d %s", method, path, status, response)
	}
	return response
}
