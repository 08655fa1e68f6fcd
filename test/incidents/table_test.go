//go:build long

package incidents

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/cluster"
)

var (
	hold = flag.Duration("hold", 40*time.Second, "how long the fault of each infrastructure incident stays")
	keep = flag.String("keep", "", "keep the node logs of the infrastructure incidents in a new directory at this absolute `path`")
)

// The environment variables of the process that stages one incident.
const (
	nameVariable    = "INCIDENT_NAME"
	scratchVariable = "INCIDENT_SCRATCH"
)

// TestInfrastructure prints a table of what clients and operators see during each incident.
func TestInfrastructure(t *testing.T) {
	incidents := infrastructureIncidents()
	if at := slices.IndexFunc(incidents, func(i incident) bool { return i.name == os.Getenv(nameVariable) }); at >= 0 {
		stageIncident(t, incidents[at], *keep)
		return
	}
	skipUnless(t, testbed.Supported, testbed.CanServeNames)
	lines := make([]string, len(incidents))
	t.Cleanup(func() { t.Log("times are in seconds\n" + tableHeader + strings.Join(lines, "")) })
	for at, i := range incidents {
		t.Run(i.name, func(t *testing.T) {
			t.Parallel()
			lines[at] = fmt.Sprintf("| %s | Skipped |\n", i.name)
			skipUnless(t, i.needs)
			lines[at] = fmt.Sprintf("| %s | Failed |\n", i.name)
			r := runIsolated(t, i)
			lines[at] = r.line()
			t.Log(r.details())
			checkRow(t, i, r)
		})
	}
}

func skipUnless(t *testing.T, checks ...func() error) {
	for _, check := range checks {
		if check == nil {
			continue
		}
		if err := check(); err != nil {
			t.Skip(err)
		}
	}
}

// runIsolated stages an incident in a process with its own namespaces.
func runIsolated(t *testing.T, i incident) *row {
	binary, err := cluster.Binary()
	must(t, err)
	dir := t.TempDir()
	if *keep != "" {
		dir = filepath.Join(*keep, i.name)
		must(t, os.MkdirAll(*keep, 0o755))
		must(t, os.Mkdir(dir, 0o755))
	}
	scratch, err := os.MkdirTemp("", "warren-chaos-") // t.TempDir is too long for the path of a control socket
	must(t, err)
	defer os.Remove(scratch)
	cmd := exec.Command("/proc/self/exe", "-test.run", "^TestInfrastructure$", "-hold", hold.String(), "-keep", dir)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "WARREN_BIN=" + binary, nameVariable + "=" + i.name, scratchVariable + "=" + scratch}
	testbed.Isolate(cmd)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	r := &row{}
	must(t, r.load(dir))
	return r
}

func checkRow(t *testing.T, i incident, r *row) {
	if r.Others.Longest > history.ProgressLimit || (i.scope == onePath && r.Affected.Longest > history.ProgressLimit) {
		t.Errorf("a client of a healthy node waited longer than %s: the stalls are %s/%s s", history.ProgressLimit, r.Others, r.Affected)
	}
	if r.resumed() == "No" {
		t.Error("the cluster did not resume its confirms before the repair")
	}
	for at, probes := range r.Readiness {
		if !probes.isReady() && !slices.Contains(r.Nodes, at+1) {
			t.Errorf("the healthy node n%d is not ready", at+1)
		}
	}
}
