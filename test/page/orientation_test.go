//go:build long

package page

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

// prepareVisit builds the broker. It returns a context for the test, and a function that makes the command of a browser script.
func prepareVisit(t *testing.T) (context.Context, func(arguments ...string) script.Command) {
	t.Helper()
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.Binary(); err != nil { // build before the timeout starts
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	return ctx, func(arguments ...string) script.Command {
		return script.Command{
			Argv: append([]string{"node"}, arguments...),
			Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
		}
	}
}

func TestPagesShowFindingsAndTheirPlace(t *testing.T) {
	ctx, command := prepareVisit(t)
	n := cluster.RunForTest(ctx, t, cluster.Options{Size: 1}).Nodes[0]
	cases, err := script.Run(ctx, command("orientation.mjs", "http://"+n.HTTP, n.AMQP))
	script.Report(t, cases, err)
}

func TestInterruptedActionsInABrowser(t *testing.T) {
	ctx, command := prepareVisit(t)
	n := cluster.RunForTest(ctx, t, cluster.Options{Size: 1}).Nodes[0]
	cases, err := script.Run(ctx, command("interruptions.mjs", "http://"+n.HTTP, n.AMQP))
	script.Report(t, cases, err)
}

func TestSwitchoverInABrowser(t *testing.T) {
	ctx, command := prepareVisit(t)
	primary := cluster.RunForTest(ctx, t, cluster.Options{Size: 1})
	standby := cluster.RunStandbyForTest(ctx, t, primary)
	cases, err := script.Run(ctx, command("switchover.mjs", "http://"+primary.Nodes[0].HTTP, "http://"+standby.Nodes[0].HTTP))
	script.Report(t, cases, err)
}

func TestChartsKeepAnOutageInABrowser(t *testing.T) {
	ctx, command := prepareVisit(t)
	w := cluster.RunForTest(ctx, t, cluster.Options{})
	visitor, err := script.Start(ctx, command("outage.mjs", "http://"+w.Nodes[0].HTTP))
	if err != nil {
		t.Fatal(err)
	}
	at := func(mark string, do func() error) {
		if err := visitor.Await(ctx, mark); err != nil {
			t.Error(err)
		} else if err := do(); err != nil {
			t.Fatal(err)
		}
	}
	at("watching", w.Nodes[2].Kill)
	at("outage seen", w.Nodes[2].Start)
	cases, err := visitor.Wait()
	script.Report(t, cases, err)
}
