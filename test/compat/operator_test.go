//go:build system

package compat

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

// The test runs operator.sh in a network namespace, where ports 5672 and 15672 are always free.
func TestTheOperatorsTutorial(t *testing.T) {
	if rabbit() {
		t.Skip("RabbitMQ's tools need its system directories")
	}
	alone := []string{"unshare", "--net", "--map-root-user"}
	if out, err := exec.Command(alone[0], append(alone[1:], "true")...).CombinedOutput(); err != nil {
		t.Skipf("cannot create a network namespace: %s", out)
	}
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	warren, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	cases, err := script.Run(t.Context(), script.Command{
		Argv: append(alone, filepath.Join(root, "test", "compat", "operator.sh"), warren), Dir: t.TempDir(),
	})
	tell(t, "on the first day", cases)
	if err != nil {
		t.Error(err)
	}
}
