//go:build long

package streams

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/docs"
)

// The block after the guide's JavaScript program is the output of two runs.
func TestGuideJavaScriptExample(t *testing.T) {
	root, err := cluster.Root()
	check(t, err)
	page, err := os.ReadFile(filepath.Join(root, "docs/use/streams.md"))
	check(t, err)
	blocks := docs.Blocks(string(page))
	i := slices.IndexFunc(blocks, func(b docs.Block) bool { return b.ShownBy == t.Name() })
	if i < 0 || i == len(blocks)-1 {
		t.Fatal("the guide lacks the example or its output")
	}
	node := start(t, cluster.Options{Size: 1}).Nodes[0]
	program := strings.Replace(blocks[i].Text, "5552", strconv.Itoa(plain(t, node.Name, node.Stream).port), 1)
	if program == blocks[i].Text {
		t.Fatal("the example does not use port 5552")
	}
	var output strings.Builder
	for range 2 {
		cmd := exec.CommandContext(limited(t), "node", "--input-type=module", "--eval", program)
		cmd.Dir = filepath.Join(root, "bin/test/node") // imports ignore NODE_PATH
		cmd.Stdout, cmd.Stderr = &output, &output
		if err := cmd.Run(); err != nil {
			t.Fatalf("%v\n%s", err, output.String())
		}
	}
	if got, want := output.String(), blocks[i+1].Text; got != want {
		t.Errorf("the example printed\n%swant\n%s", got, want)
	}
}
