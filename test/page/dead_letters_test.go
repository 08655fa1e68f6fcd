//go:build long

package page

import (
	"context"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

func TestDeadLettersAreSortedOutInABrowser(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.Binary(); err != nil { // build before the timeout starts
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	w := cluster.RunForTest(ctx, t, cluster.Options{})
	if err := w.AwaitHome(ctx); err != nil {
		t.Fatal(err)
	}
	// The script makes the second node the leader of the dead-letter queue, and kills it at an exact point of the replay.
	victim := w.Nodes[1]
	cases, err := script.Run(ctx, script.Command{
		Argv: []string{"node", "dead_letters.mjs", "http://" + w.Nodes[0].HTTP, w.Nodes[0].AMQP, victim.Name, strconv.Itoa(victim.PID()), *pictures},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	})
	script.Report(t, cases, err)
}
