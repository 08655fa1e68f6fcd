// Package chaos runs a black-box fault campaign against three or five real Warren processes.
//
// The seed determines the sequence of faults, their target nodes and their durations. It does not
// control the nodes' timing, so a replay repeats the faults but not every race. Some lasting
// faults target the meta group's current leader instead of a fixed node. Package testbed
// runs the nodes, package workload runs the clients, and package history checks the results.
// See docs/internals/chaos.md.
package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/chaos/variant"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	maxNodes    = 5
	historyFile = "history.jsonl"
	// childVariable is the environment variable that passes a childConfig to the campaign process.
	childVariable = "CHAOS_CAMPAIGN"
)

// Config describes a campaign.
type Config struct {
	Duration  time.Duration // no fault begins after this time
	Seed      uint64
	Nodes     int      // 3 or 5; if 0, seeds divisible by 4 get 5 nodes and other seeds get 3
	Warren    string   // executable under test; defaults to $WARREN_BIN, then to a build of this tree
	Faults    []string // kinds or groups of faults to inject; empty means all
	Workloads []string // workloads to run; empty means workload.Names
	// Untimed turns off the bounds on real time, for a machine that may be slow. Deadlines then only guard against a hang.
	Untimed bool
	// Out is the directory for the history and the node logs. The default is a temporary directory, which is removed if the campaign
	// passes.
	Out string
}

type childConfig struct {
	Config
	Replay, Scratch string
	Skipped         []string // the kinds of faults that cannot be injected, each with the reason
}

// injects reports whether the campaign has a matching kind of fault.
func (c childConfig) injects(matches func(faultKind) bool) bool {
	return slices.ContainsFunc(faultKinds(), func(k faultKind) bool { return matches(k) && slices.Contains(c.Faults, k.name) })
}

func (c Config) uses(workload string) bool { return slices.Contains(c.Workloads, workload) }

func (c Config) replay() string {
	command := fmt.Sprintf("go run ./test/chaos/cmd -duration %s -seed %d -nodes %d", c.Duration, c.Seed, c.Nodes)
	if len(c.Faults) > 0 {
		command += " -faults " + strings.Join(c.Faults, ",")
	}
	if len(c.Workloads) > 0 {
		command += " -workloads " + strings.Join(c.Workloads, ",")
	}
	if c.Untimed {
		command += " -untimed"
	}
	if c.Warren != "" {
		command += " -warren " + c.Warren
	}
	return command
}

// Run runs a campaign and checks its history. It writes one line to progress for each fault. If the machine cannot run campaigns, the error
// wraps testbed.ErrUnsupported.
//
// Run re-executes the current program in new Linux namespaces, so the program must call RunIfChild.
func Run(ctx context.Context, cfg Config, progress io.Writer) (*history.Report, error) {
	if _, err := selectFaults(cfg.Faults); err != nil {
		return nil, err
	}
	switch {
	case cfg.Nodes == 0 && cfg.Seed%4 == 0:
		cfg.Nodes = maxNodes
	case cfg.Nodes == 0:
		cfg.Nodes = 3
	case cfg.Nodes != 3 && cfg.Nodes != maxNodes:
		return nil, fmt.Errorf("a campaign runs on 3 or %d nodes, not %d", maxNodes, cfg.Nodes)
	}
	for _, p := range cfg.Workloads {
		if p != workload.Failover && !slices.Contains(workload.Names(), p) {
			return nil, fmt.Errorf("unknown workload %q; choose from %s, %s", p, strings.Join(workload.Names(), ", "), workload.Failover)
		}
	}
	if err := testbed.Supported(); err != nil {
		return nil, err
	}
	child, err := prepare(cfg, progress)
	if err != nil {
		return nil, err
	}
	defer os.Remove(child.Scratch)
	fmt.Fprintf(progress, "%s\nrunning with %s, and writing to %s\n", child.Replay, variant.Of(cfg.Seed).Name, child.Out)
	for _, part := range child.parts() {
		if err := runChild(ctx, part, progress); err != nil {
			return nil, fmt.Errorf("the campaign in %s did not finish: %w", part.Out, err)
		}
		if ctx.Err() != nil {
			break
		}
	}
	report, err := Judge(child.Out)
	if err == nil && report.Passed {
		err = context.Cause(ctx) // a part may be missing
	}
	moves := len(cfg.Workloads) == 0 && cfg.Duration >= time.Minute && child.injects(func(k faultKind) bool { return !k.counts })
	if err == nil && report.Passed && moves && report.Moves.Completed == 0 {
		err = fmt.Errorf("the campaign in %s has not moved a queue: %s", child.Out, report.Moves)
	}
	if err != nil || !report.Passed || cfg.Out != "" {
		return report, err
	}
	report.Directory = ""
	return report, os.RemoveAll(child.Out)
}

// prepare finds the program under test and creates the directories.
func prepare(cfg Config, progress io.Writer) (child childConfig, err error) {
	if cfg.Warren == "" {
		cfg.Warren = os.Getenv("WARREN_BIN")
	}
	child = childConfig{Config: cfg, Replay: cfg.replay()}
	if len(cfg.Workloads) == 0 {
		child.Workloads = workload.Names()
	}
	if cfg.Warren == "" {
		if child.Warren, err = cluster.ClockFaultBinary(); err != nil {
			return child, err
		}
	}
	if child.Warren, err = exec.LookPath(child.Warren); err != nil {
		return child, err
	}
	child.Faults, child.Skipped, err = injectable(cfg.Faults, func(c capability) error { return c.check(child.Warren) })
	if err != nil {
		return child, err
	}
	for _, reason := range child.Skipped {
		fmt.Fprintln(progress, "skipping the fault", reason)
	}
	if child.injects(func(k faultKind) bool { return k.lasting }) && !child.uses(workload.Progress) {
		child.Workloads = append(slices.Clone(child.Workloads), workload.Progress)
	}
	if cfg.Out == "" {
		child.Out, err = os.MkdirTemp("", "warren-chaos-")
	} else if hasHistory(cfg.Out) || hasHistory(filepath.Join(cfg.Out, Counts)) {
		err = fmt.Errorf("%s already holds a history; choose another output directory", cfg.Out)
	} else {
		err = os.MkdirAll(cfg.Out, 0o755)
	}
	if err != nil {
		return child, err
	}
	child.Scratch, err = os.MkdirTemp("", "warren-chaos-")
	return child, err
}

func hasHistory(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, historyFile))
	return err == nil
}

func runChild(ctx context.Context, child childConfig, progress io.Writer) error {
	if err := os.MkdirAll(child.Out, 0o755); err != nil {
		return err
	}
	encoded, err := json.Marshal(child)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	// Use a minimal environment, so that clients and nodes do not inherit proxy or Warren settings.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), childVariable + "=" + string(encoded)}
	cmd.Stdout, cmd.Stderr = progress, progress
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	testbed.Isolate(cmd)
	if err := cmd.Run(); err != nil && !errors.Is(err, ctx.Err()) {
		return err
	}
	return nil
}

// RunIfChild runs the campaign and exits if Run started this process. In any other process it does nothing. Call it first in main or
// TestMain.
func RunIfChild() {
	encoded, ok := os.LookupEnv(childVariable)
	if !ok {
		return
	}
	// If the parent exits, writing progress raises SIGPIPE. Catch the signal, so that it does not kill this process before the cleanup.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	var cfg childConfig
	err := json.Unmarshal([]byte(encoded), &cfg)
	if err == nil {
		err = runCampaign(ctx, cfg)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// Judge reads the histories in a campaign's output directory and returns the verdict.
func Judge(dir string) (*history.Report, error) {
	countsDir := filepath.Join(dir, Counts)
	if !hasHistory(countsDir) {
		return judgeHistory(dir)
	}
	counts, err := judgeHistory(countsDir)
	if err != nil || !hasHistory(dir) {
		return counts, err
	}
	report, err := judgeHistory(dir)
	if err == nil {
		report.AddCounts(counts, "in "+countsDir+": ")
	}
	return report, err
}

func judgeHistory(dir string) (*history.Report, error) {
	f, err := os.Open(filepath.Join(dir, historyFile))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	events, err := history.Read(f)
	if err != nil {
		return nil, err
	}
	report := history.Judge(events)
	report.Directory = dir
	for i, stats := range report.Kinds {
		if kind, ok := findFault(stats.Name); ok {
			report.Kinds[i].Target = kind.target
		}
	}
	return report, nil
}
