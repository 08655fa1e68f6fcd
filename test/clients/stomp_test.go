//go:build long

package clients

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/docs"
	"github.com/warrenmq/warren/test/script"
)

// TestStompPy runs stomp.py against three nodes: the cases of stomp_py.py, and the example in docs/protocols/stomp.md.
func TestStompPy(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), startLimit+featuresLimit)
	defer cancel()
	w := startProtocols(ctx, t, "stomp")
	check(t, w.check(program{name: "stomp.py", has: python + " -c 'import stomp'"}))

	var nodes []string
	for _, n := range w.Nodes {
		nodes = append(nodes, n.STOMP)
	}
	cases, err := script.Run(ctx, script.Command{Env: w.environment(), Argv: []string{
		python, "-B", filepath.Join(w.sources, "stomp_py.py"), strings.Join(nodes, ","), strings.Join(w.Addrs(), ","),
		w.tlsAddress, w.device.CA, w.device.Cert, w.device.Key,
	}})
	script.Report(t, cases, err)

	page, err := os.ReadFile("../../docs/protocols/stomp.md")
	check(t, err)
	_, port, err := net.SplitHostPort(nodes[1])
	check(t, err)
	example := strings.ReplaceAll(docs.Blocks(string(page))[0].Text, "61613", port)
	if out, err := exec.CommandContext(ctx, python, "-c", example).CombinedOutput(); err != nil || !strings.Contains(string(out), "an order\n") {
		t.Errorf("the example in docs/protocols/stomp.md: %v\n%s", err, out)
	}
}
