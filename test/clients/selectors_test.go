//go:build long

package clients

import (
	"context"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/docs"
)

func TestSelectorsExample(t *testing.T) { runPikaExample(t, "docs/use/selectors.md") }

// runPikaExample runs the pika example from a documentation page. The first code block is the program, and the second is the expected
// output.
func runPikaExample(t *testing.T, file string) {
	ctx, cancel := context.WithTimeout(t.Context(), startLimit+featuresLimit)
	defer cancel()
	b, err := newToolbox(t.TempDir())
	check(t, err)
	check(t, b.check(program{name: "pika", has: python + " -c 'import pika'"}))
	w := cluster.RunForTest(ctx, t, cluster.Options{})
	page, err := os.ReadFile("../../" + file)
	check(t, err)
	_, port, err := net.SplitHostPort(w.Nodes[0].AMQP)
	check(t, err)
	blocks := docs.Blocks(string(page))
	out, err := exec.CommandContext(ctx, python, "-c", strings.ReplaceAll(blocks[0].Text, "5672", port)).CombinedOutput()
	if err != nil || string(out) != blocks[1].Text {
		t.Errorf("the example in %s: %v\n%s", file, err, out)
	}
}
