// Command proof runs the named proof: a long end-to-end test on real processes. It prints the measurements, followed by "proof <name>: ok"
// or "proof <name>: FAIL <reason>". The exit code reflects the result. Without arguments, the command lists the proofs.
// The name "all" runs the proofs one after another, and skips those that this machine cannot run.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/test/chaos"
	"github.com/warrenmq/warren/test/chaos/testbed"
)

type proof struct {
	name  string
	what  string
	limit time.Duration // timeout if -n is not set
	run   func(context.Context, *run) error
}

func proofs() []proof {
	return []proof{
		{"tutorial", "every pika tutorial, old and new call style, through any of three nodes", 10 * time.Minute, tutorial},
		{"failover", "1,000 confirmed msg/s while nodes are killed or paused and disks hang: nothing lost, repeated or out of order, short gaps (needs root; -n: minutes per fault)", 30 * time.Minute, campaigns("kill", "pause", "disk-freeze")},
		{"restart", "kill -9 of all three under load, started again in random orders: every start is clean, every confirmed message is there (needs root; -n: minutes)", 15 * time.Minute, campaigns("kill-all")},
		{"minority", "one node left: nothing is confirmed, metadata writes fail clearly, traffic resumes when the others return", 5 * time.Minute, minority},
		{"dedup", "100,000 publishes with random resends, while the queue's leader is killed every 5 s: each ID is stored once (-n: hundreds of thousands)", 15 * time.Minute, dedup},
		{"transfers", "100,000 transactions over three queues, while their leaders are killed every 5 s: no half commit", 20 * time.Minute, transfers},
		{"groups", "10,000 keys over 50 changing consumers, while the queue's leader is killed every 5 s: each key stays in order", 15 * time.Minute, messageGroups},
		{"bench", "throughput, confirm latency and CPU per message, beside RabbitMQ in the same run", 15 * time.Minute, benchmark},
		{"expiry", "messages expire within one second of their TTL, wherever they are in a long queue", 5 * time.Minute, expiry},
		{"idle", "an idle cluster: CPU and memory of each node", 3 * time.Minute, idle},
		{"queues", "20,000 replicated queues: declares per second, a killed node, a cold start, idle CPU and memory (-n: twenty thousands)", 15 * time.Minute, queues},
		{"definitions", "1,000,000 idle replicated queues and 1,000,000 bindings: memory for each, and a restart in a minute (-n: fifty thousands)", 20 * time.Minute, manyDefinitions},
		{"lists", "the first page of 100,000 queues in 1 s, later ones in 200 ms, a scrape in 100 ms (-n: hundreds of thousands)", 15 * time.Minute, lists},
		{"monitored", "10,000 busy queues and 20,000 channels in 512 MiB nodes, monitored through a rolling restart: no kill, alarm or loss (needs cgroups; -n: thousands of queues)", 15 * time.Minute, monitored},
		{"requestcost", "the CPU time to read one queue over HTTP and to declare one, among 1,000 and 10,000 queues, beside RabbitMQ (-n: thousands of queues)", 20 * time.Minute, requestCost},
		{"sizing", "the memory of a queue, a binding, a channel, a consumer, an MQTT session and a connection (-n: thousands of each)", 10 * time.Minute, sizing},
		{"retained", "1,000,000 retained MQTT topics: memory, an HTTP listing, and disk writes compared with queued messages (-n: hundreds of thousands)", 10 * time.Minute, retainedTopics},
		{"backlog", "10,000,000 messages in one queue, then drained in order: memory, disk, drain rate, start (-n: millions)", 2 * time.Hour, backlog},
		{"move", "a queue with 1,000,000 messages moves to another node while it is in use: no client waits more than 1 s, nothing is lost (-n: thousands)", 15 * time.Minute, queueMove},
		{"spill", "10 GB in one non-durable queue, then drained in order: memory, disk, round trips on the same node (-n: GB)", time.Hour, spill},
		{"backup", "5 GB backed up and restored under load, equal message for message: speed against the disk's, extra memory (-n: GB)", time.Hour, backupAndRestore},
		{"standby", "a standby 80 ms away: lag and CPU at 2,000 msg/s, promotion with 10,000,000 messages, 5 GB with the link cut (-phase)", time.Hour, standbyPhases},
		{"tiering", "a stream in SeaweedFS: 2 GB with kills and an outage, the CPU cost, a cold replay, and the rebuild of 20 GB (-phase; -n: GB)", 2 * time.Hour, tieringPhases},
		{"promotions", "two clusters take over from each other under faults and after outages: the standby's promises hold, and a fail-back loses nothing (-phase; -n: minutes)", 45 * time.Minute, promotions},
		{"operator", "histories of an operator's commands and faults on two clusters: no loss that a forced command has not named, and the advice heals (-n: minutes)", time.Hour, operatorHistories},
		{"churn", "100 GiB through a queue behind one message that is never acknowledged: disk (-n: GiB)", 2 * time.Hour, churn},
		{"returning", "a node is away for hundreds of MiB: it returns by a snapshot with its bodies, and serves them", 10 * time.Minute, returning},
		{"rebuild", "a node with a 2 GiB stream is rebuilt while leaders change: at most 1.2 times the data is sent (-n: 128 MiB)", 20 * time.Minute, rebuild},
		{"slowfollower", "a follower is stopped for five minutes under load: the throughput stays, and it catches up (-n: minutes)", 20 * time.Minute, slowFollower},
		{"corruption", "a flipped bit in an old, a middle and the open segment of a leader and of a follower: nothing wrong is delivered, the record is repaired", 20 * time.Minute, corruption},
		{"diskfull", "a node's disk runs short, then full, then all run short: leaders move, nothing is lost, publishers wait, all recovers (needs root)", 10 * time.Minute, diskfull},
		{"declare", "1,000,000 queues declared and deleted: memory, disk and open files stay (-n: hundreds of thousands)", 2 * time.Hour, churnDefinitions},
		{"garbage", "random bytes, mutated frames and wrong fields against a live node", 5 * time.Minute, garbage},
		{"connections", "10,000 idle clients with and without TLS: memory for each, all back at once; 1,000 clients that never log in", 10 * time.Minute, connections},
		{"flood", "publishers and consumers that never read or acknowledge: each node's memory stays within its budgets", 15 * time.Minute, flood},
		{"overload", "ten times the load that fits in 512 MiB, over each protocol: no node exceeds its memory, nothing is lost, other clients keep working (-phase)", 30 * time.Minute, overloadPhases},
		{"storm", "connects and declares at ten times the peak rate, and 30,000 devices on one core: no refusal, no election (-phase; -n: thousands of devices)", 15 * time.Minute, storm},
		{"elastic", "3 to 5 to 3 nodes, a replaced disk and rolling restarts under 2,000 confirmed msg/s: nothing lost, no gap above 2 s", 30 * time.Minute, elastic},
		{"stranger", "a wrong secret, a node of another cluster, a second node of one name: refused, and logged on both sides", 5 * time.Minute, stranger},
	}
}

// run holds the options and the output of a proof.
type run struct {
	short  bool     // the -short flag: run a reduced version, as `make test-full` does
	times  int      // the -n flag; 0 selects the default
	skip   bool     // a proof that cannot run here is skipped, and does not fail
	keep   bool     // keep the directories of failed clusters
	phases []string // the -phase flags
	out    io.Writer
}

// printf prints one line of results.
func (r *run) printf(format string, args ...any) { fmt.Fprintf(r.out, format+"\n", args...) }

// size returns the amount of work: n*unit if -n is set, `short` with -short, and `full` otherwise.
func (r *run) size(full, short, unit int) int {
	switch {
	case r.times > 0:
		return r.times * unit
	case r.short:
		return short
	}
	return full
}

type namedPhase struct {
	name string
	run  func() error
}

// runPhases runs the phases that the -phase flags name, or else all. It continues after a failure.
func (r *run) runPhases(all []namedPhase) (failures error) {
	var names []string
	for _, p := range all {
		names = append(names, p.name)
	}
	selected := r.phases
	if len(selected) == 0 {
		selected = names
	}
	for _, name := range selected {
		i := slices.Index(names, name)
		if i < 0 {
			return fmt.Errorf("no phase is named %q; the phases are %v", name, names)
		}
		if err := all[i].run(); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", name, err))
		}
	}
	return failures
}

func main() {
	chaos.RunIfChild()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := command(ctx, os.Args[1:], os.Stdout); err != nil {
		if !errors.Is(err, errFailed) {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(1)
	}
}

// errFailed means that the failure has already been printed.
var errFailed = errors.New("proof failed")

// errSkipped makes a proof report SKIP even if it was run by name.
var errSkipped = errors.New("cannot run here")

func command(ctx context.Context, args []string, out io.Writer) error {
	if spec := os.Getenv(fleetVariable); spec != "" {
		return runFleet(ctx, spec, out)
	}
	r := &run{out: out}
	flags := flag.NewFlagSet("proof", flag.ContinueOnError)
	flags.BoolVar(&r.short, "short", false, "the short form that make test-full runs")
	flags.IntVar(&r.times, "n", 0, "how many times to repeat, or how much, as the list says (default: the proof's own)")
	flags.BoolVar(&r.keep, "keep", false, "leave logs and data of a cluster behind after a failure")
	flags.Func("phase", "run only these phases of the overload, storm, standby, promotions or tiering proof, such as stalled-mqtt, stalled, mqtt or devices (comma separated)", func(list string) error {
		r.phases = append(r.phases, strings.Split(list, ",")...)
		return nil
	})
	var names []string
	for rest := args; ; { // flags may come before or after the proof name
		if err := flags.Parse(rest); err != nil {
			return err
		}
		if flags.NArg() == 0 {
			break
		}
		names, rest = append(names, flags.Arg(0)), flags.Args()[1:]
	}
	if len(names) == 0 {
		for _, p := range proofs() {
			r.printf("%-12s %s", p.name, p.what)
		}
		r.printf("%-12s %s", "all", "every proof except tutorial and bench, skipping those that cannot run here")
		return nil
	}
	for _, name := range names {
		var err error
		switch i := slices.IndexFunc(proofs(), func(p proof) bool { return p.name == name }); {
		case name == "all":
			err = runAll(ctx, proofs(), r)
		case i < 0:
			err = fmt.Errorf("no proof is named %q; without a name they are listed", name)
		default:
			err = one(ctx, proofs()[i], r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// runAll runs the proofs, even after one has failed. It leaves out tutorial, which the compatibility tests cover, and bench, which needs
// an idle machine.
func runAll(ctx context.Context, all []proof, r *run) error {
	r.skip = true
	var failed []string
	for _, p := range all {
		if p.name != "tutorial" && p.name != "bench" && ctx.Err() == nil && one(ctx, p, r) != nil {
			failed = append(failed, p.name)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("failed proofs: %s", strings.Join(failed, ", "))
	}
	return ctx.Err()
}

func one(ctx context.Context, p proof, r *run) error {
	ctx, cancel := context.WithTimeout(ctx, p.limit*time.Duration(max(1, (r.times+9)/10)))
	defer cancel()
	begin := time.Now()
	err := p.run(ctx, r)
	r.printf("took %.0f s", time.Since(begin).Seconds())
	switch {
	case err == nil:
		r.printf("proof %s: ok", p.name)
	case errors.Is(err, errSkipped), r.skip && errors.Is(err, testbed.ErrUnsupported):
		r.printf("proof %s: SKIP %v", p.name, err)
	default:
		r.printf("proof %s: FAIL %s", p.name, strings.ReplaceAll(err.Error(), "\n", "\n    "))
		return errFailed
	}
	return nil
}
