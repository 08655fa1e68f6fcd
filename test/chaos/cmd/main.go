// Command chaos runs a fault campaign against real Warren processes, or checks a recorded history. The exit code is 1 if a guarantee was
// violated, and 2 if the campaign could not run. See docs/internals/chaos.md.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/test/chaos"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
)

func main() {
	chaos.RunIfChild()
	passed, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		os.Exit(2)
	}
	if !passed {
		os.Exit(1)
	}
}

func run() (passed bool, err error) {
	var cfg chaos.Config
	flag.DurationVar(&cfg.Duration, "duration", 30*time.Minute, "time after which no new fault begins")
	flag.Uint64Var(&cfg.Seed, "seed", 0, "seed for the sequence of faults (default: random)")
	flag.IntVar(&cfg.Nodes, "nodes", 0, "number of nodes, 3 or 5 (default: 5 if the seed is divisible by 4, otherwise 3); the faults of the group "+chaos.Counts+" have their own clusters")
	flag.StringVar(&cfg.Warren, "warren", "", "`path` of the program under test (default: $WARREN_BIN, or a build of this tree)")
	flag.BoolVar(&cfg.Untimed, "untimed", false, "check no bounds on real time, for a slow or busy machine")
	flag.StringVar(&cfg.Out, "out", "", "`directory` for the history and node logs (default: a temporary one, kept on failure)")
	flag.Func("faults", "comma-separated `kinds` of faults, or the groups "+chaos.Lasting+", "+chaos.Reverts+", "+chaos.Counts+" and "+chaos.Temporary+" (default: all of "+strings.Join(chaos.FaultNames(), ", ")+")", func(list string) error {
		cfg.Faults = strings.Split(list, ",")
		return nil
	})
	flag.Func("workloads", "comma-separated `names` of the workloads to run: "+workload.Failover+", or any of the default "+strings.Join(workload.Names(), ", "), func(list string) error {
		cfg.Workloads = strings.Split(list, ",")
		return nil
	})
	judge := flag.String("judge", "", "judge the history in this `directory` instead of running a campaign")
	asJSON := flag.Bool("json", false, "print the report as JSON")
	flag.Parse()
	if flag.NArg() > 0 {
		return false, fmt.Errorf("unexpected argument %q; see -help", flag.Arg(0))
	}
	if cfg.Seed == 0 {
		cfg.Seed = 1 + rand.Uint64N(1_000_000_000)
	}

	var report *history.Report
	if *judge != "" {
		report, err = chaos.Judge(*judge)
	} else {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		report, err = chaos.Run(ctx, cfg, os.Stderr)
	}
	if err != nil {
		return false, err
	}
	if *asJSON {
		out := json.NewEncoder(os.Stdout)
		out.SetIndent("", "  ")
		return report.Passed, out.Encode(report)
	}
	_, err = fmt.Print(report)
	return report.Passed, err
}
