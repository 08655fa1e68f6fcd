//go:build system

package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/testtier"
)

// patch replaces every occurrence of `old` with `new` in a file. The file's path is relative to the repository root.
type patch struct{ file, old, new string }

// knownBug is a past bug, with the patches that reintroduce it.
type knownBug struct {
	name, fault string
	violation   string // a regular expression
	patches     []patch
}

// seamBugs lost messages or hid an outage.
var seamBugs = []knownBug{
	{"a returning leader applies a removed limit", "metalag", `lost: .* sent to seam1-backlog.*nothing allowed a discard`, []patch{
		{"broker/queue/configure.go", "if c.Revision < q.revision {", "if false {"},
		{"cluster/settings.go", "r.meta.Current(ctx)", "ctx.Err()"},
		{"cluster/lead.go", "if l.Lease != nil {", "if false {"},
	}},
	{"a queue drops shoveled messages as duplicates", "kill", `(?s)lost: [^\n]* sent to seam1-work.*wrong-ledger: [^\n]* as duplicates`, []patch{
		{"broker/core/client.go", "c.mover = c.Info.isMover()", "c.mover = false"},
	}},
	{"a failover empties an offline QoS 0 session", "killall", `lost: .* sent to mqtt-subscription-seam1-session0`, []patch{
		{"broker/protocol/mqtt/source.go", "dup = dup && g.qos > 0", "g.matched = g.matched && !(dup && g.qos == 0)"},
	}},
	{"a drained cluster is healthy", "drainall", `wrong-verdict: .* has served no client`, []patch{
		{"internal/health/report.go", "case r.Drained:", "case r.Drained:\nreturn Reason{}\ncase false:"},
		{"internal/health/report.go", " && !r.Drained }", " }"},
	}},
	{"a full follower stays full", "fill", `wrong-verdict: the faults have ended, .* disk alarm`, []patch{
		{"cluster/group/disk_space.go", "if h.cfg.LowDisk() {", "if false {"},
		{"cluster/group/disk_space.go", "if behind {", "if false {"},
	}},
}

// lastingBugs stalled the healthy majority.
var lastingBugs = []knownBug{
	{"a leader with a closed peer port keeps leading", "drop-in", `stalled: during drop-in, .* waited for a confirm`, []patch{
		{"cluster/peer/depose.go", "if r == nil ||", "if true ||"},
	}},
	{"a path that drops large packets is not relayed", "mtu-path", `stalled: during mtu-path, \S+-large .* waited for a confirm`, []patch{
		{"cluster/peer/probe.go", "probeBytes = 32 << 10", "probeBytes = 0"},
		{"cluster/peer/relapse.go", "r.onPath >= maxRelapses", "false"},
	}},
}

// revertBugs lost messages after disks had gone back in time.
var revertBugs = []knownBug{
	{"a reverted node confirms messages and discards them", "revert-one", `lost: revert1-`, []patch{
		{"internal/lineage/floor.go", "case stored == 0:\n\t\treturn 1", "case true:\nreturn stored + 1"},
	}},
	{"a restored replica acknowledges entries that it does not store", "revert-all", `the replicas of group \d+ differ`, []patch{
		{"cluster/peer/divergence.go", "if r == nil || t.divergence.verified.Load() == request.Term {", "if true {"},
	}},
	{"a restore empties the queues that had moved", "revert-all", `lost: revert1-\S+ .* from revert1-q\d+-moving`, []patch{
		{"cluster/relocation_repair.go", "if !m.proves {", "if true {"},
		{"broker/queue/relocation.go", " && (!proves || q == nil || q.drained())", ""}, // or the unproven step is refused and repeated forever
		{"cluster/peer/first_election.go", "if r == nil || t.first.joined.Load() {", "if true {"},
		{"cluster/peer/first_election.go", "if t.abstains() {", "if false {"},
	}},
}

// commandBugs made a command or its advice destroy messages.
var commandBugs = []knownBug{
	{"a fail-back trusts the position of a standby that has lost data", "", `confirmed messages are lost`, []patch{
		{"broker/queue/promote.go", "if q.promoted != nil && s.level >= level.Seventh {", "if false && s.level >= level.Seventh {"},
		{"cmd/node/internal/standby/unreplicated/history.go", "next > own.Next && (", "false && ("},
	}},
	{"a forced boot empties the queues of a running survivor", "", `confirmed messages are lost`, []patch{
		{"cmd/node/internal/standalone/standalone.go", "add := func(what, remedy string) {", "add := func(what, remedy string) {\nreturn"},
	}},
}

func TestOperatorHistoriesCatchKnownBugs(t *testing.T) {
	requireCaught(t, commandBugs, "-test.run=^TestOperatorHistories$", "-histories=1", "-shrink=0")
}

func TestRevertCampaignsCatchKnownBugs(t *testing.T) {
	requireCaught(t, revertBugs, "-test.run=^TestRevertCampaigns$", "-revert-campaigns=1")
}

func TestSeamCampaignsCatchKnownBugs(t *testing.T) {
	requireCaught(t, seamBugs, "-test.run=^TestSeamCampaigns$", "-seam-campaigns=1", "-tiering=false")
}

func TestLastingCampaignsCatchKnownBugs(t *testing.T) {
	requireCaught(t, lastingBugs, "-test.run=^TestLastingCampaigns$", "-lasting-campaigns=1")
}

// requireCaught verifies that the campaign which the flags select detects each bug. Outside the long tier, it checks only that the patches
// still apply.
func requireCaught(t *testing.T, bugs []knownBug, flags ...string) {
	for _, bug := range bugs {
		t.Run(bug.name, func(t *testing.T) {
			overlay := writeOverlay(t, bug.patches)
			if !testtier.Long {
				return
			}
			binary := filepath.Join(t.TempDir(), "sim.test")
			out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-tags", "grpcnotrace,system", "-overlay", overlay, "-o", binary).CombinedOutput()
			if err != nil {
				t.Fatalf("build with the fix switched off: %v\n%s", err, out)
			}
			const seeds, wanted = 100, 3
			var caught []int
			for seed := 1; seed <= seeds && len(caught) < wanted; seed++ {
				cmd := exec.CommandContext(t.Context(), binary, append(flags, fmt.Sprint("-from=", seed), "-fault="+bug.fault)...)
				cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
				out, err := cmd.CombinedOutput()
				if err != nil && regexp.MustCompile(bug.violation).Match(out) {
					caught = append(caught, seed)
				}
			}
			t.Logf("caught by the seeds %v", caught)
			if len(caught) < wanted {
				t.Errorf("%d of %d campaigns reported %q, want %d", len(caught), seeds, bug.violation, wanted)
			}
		})
	}
}

// writeOverlay writes patched copies of the files, and returns the argument for the go command's -overlay.
func writeOverlay(t *testing.T, patches []patch) string {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	replace := map[string]string{}
	for _, p := range patches {
		original, err := filepath.Abs(filepath.Join("../..", p.file))
		check(err)
		source, err := os.ReadFile(cmp.Or(replace[original], original)) // a file may have several patches
		check(err)
		if !strings.Contains(string(source), p.old) {
			t.Fatalf("%s no longer contains %q; update the patch that switches this fix off", p.file, p.old)
		}
		replace[original] = filepath.Join(t.TempDir(), filepath.Base(p.file))
		check(os.WriteFile(replace[original], []byte(strings.ReplaceAll(string(source), p.old, p.new)), 0o644))
	}
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	encoded, err := json.Marshal(map[string]any{"Replace": replace})
	check(err)
	check(os.WriteFile(overlay, encoded, 0o644))
	return overlay
}
