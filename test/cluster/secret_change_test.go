//go:build system

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestClusterSecretIsChangedAsDocumented(t *testing.T) {
	t.Parallel()
	changeClusterSecret(t)
}

func changeClusterSecret(t *testing.T) (longestWait time.Duration) {
	const oldSecret, newSecret = "the secret that must be replaced", "the secret that replaces it"
	ctx := guarded(t)
	steps := strings.Split(runbookCommands(t, "security.md", "TestClusterSecretIsChangedAsDocumented"), "\n\n")
	if len(steps) != 4 {
		t.Fatalf("the procedure has %d parts, want three rounds and the restart", len(steps))
	}
	rounds, restart := steps[:3], steps[3]
	w := NewForTest(t, Options{})
	file := func(n *Node, name string) string { return filepath.Join(n.configDir(), name) }
	for _, n := range w.Nodes {
		must(t, os.Mkdir(n.configDir(), 0o700))
		must(t, os.WriteFile(file(n, "secret"), []byte(oldSecret+"\n"), 0o600))
		must(t, os.WriteFile(file(n, "secret.new"), []byte(newSecret+"\n"), 0o600))
		n.env = append(n.env, "WARREN_SECRET_FILE="+file(n, "secret"))
	}
	must(t, w.Serve(ctx))
	load := w.startRunbookLoad(ctx, t, w.Nodes...)
	for _, n := range w.Nodes {
		n.env = append(n.env, "WARREN_SECONDARY_SECRET_FILE="+file(n, "secondary-secret"))
	}
	for _, round := range rounds {
		for _, n := range w.Nodes {
			load.operated.Store(n)
			w.followRunbook(ctx, t, n, round+"\n"+restart)
		}
	}
	longestWait = load.finish(ctx, t, w.Nodes[0])

	// A node that still uses the old secret is two rounds behind, even if it accepts the new one.
	late := w.Nodes[2]
	must(t, late.Stop(ctx))
	late.Use("--secret", oldSecret, "--secondary-secret", newSecret)
	mark := w.Nodes[0].Log.Mark()
	must(t, late.Start())
	_, err := late.Log.Await(ctx, late.mark, "check that all nodes have the same secret")
	must(t, err)
	_, err = w.Nodes[0].Log.Await(ctx, mark, "check that all nodes have the same secret")
	must(t, err)
	if late.Probe(ctx, "ready") == Well {
		t.Error("a node with the old secret is ready")
	}
	return longestWait
}
