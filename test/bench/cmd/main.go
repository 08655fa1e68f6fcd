// Command cmd implements `make bench`. It compares Warren with RabbitMQ and NATS JetStream, saves the samples, and writes saved results to
// the pages in docs/start. The script test/bench/run builds the command and starts it in the repository root.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/test/bench"
	"github.com/warrenmq/warren/test/bench/cloud"
)

const usage = `Usage: test/bench/run [flags]
       test/bench/run -publish [FILE]

Compares Warren with RabbitMQ and NATS JetStream. Without flags, a run takes about 75 minutes.
docs/start/benchmarks.md has the method and examples.

`

type options struct {
	brokers, workloads       string
	profiles, nodes, clients string
	resume                   bool
	warren, before           string
	rounds                   int
	duration, stepLimit      time.Duration
	curves, publish          bool
	protocols, features      bool
	streams                  bool
	results                  string
}

func main() {
	var o options
	flag.StringVar(&o.brokers, "brokers", "", "comma-separated brokers to measure: "+strings.Join(bench.BrokerIDs(), ", ")+
		"\nclassic and rabbitmq are RabbitMQ with classic and quorum queues, nats-sync syncs every message, and before is the build given by -before"+
		"\n(default: all; with -curves, all but classic and nats; with -protocols or -streams, rabbitmq and warren; with -features, only warren)")
	flag.StringVar(&o.workloads, "workloads", "", "comma-separated workloads or groups of workloads to run (default: all)"+
		"\nthe group steady: "+strings.Join(names(bench.Workloads(0)), ", ")+
		"\nthe group patterns: "+strings.Join(patternNames(), ", ")+
		"\nwith -protocols: "+strings.Join(names(bench.ProtocolWorkloads(0)), ", ")+
		"\nwith -features: "+strings.Join(names(bench.FeatureWorkloads(0)), ", ")+
		"\nwith -streams: "+strings.Join(names(bench.StreamWorkloads()), ", ")+
		"\nwith -curves: "+strings.Join(bench.Curves(), ", "))
	flag.StringVar(&o.profiles, "profiles", "", "comma-separated latency profiles: local or cloud; cloud delays the packets and syncs of 3 nodes (default: both)")
	flag.StringVar(&o.nodes, "nodes", "", "comma-separated cluster sizes: 3 or 1; a single node runs only the patterns and -streams (default: both)")
	flag.StringVar(&o.clients, "clients", "", "comma-separated numbers of clients that run each pattern: 1 or 32 (default: both)")
	flag.BoolVar(&o.resume, "resume", false, "continue the newest saved run, if there is one, and take only the selected samples that it lacks")
	flag.StringVar(&o.warren, "warren", "bin/warren", "executable or git revision of the Warren build to measure")
	flag.StringVar(&o.before, "before", "", "executable or git revision of a second Warren build to compare with")
	flag.IntVar(&o.rounds, "rounds", 1, "number of samples per broker and workload; -protocols and -features take 2 unless this flag is set")
	flag.DurationVar(&o.duration, "duration", 0, "duration of each sample (default 10s; with -protocols or -features, 2s; with -curves, 1.5s)")
	flag.StringVar(&o.results, "results", "data/bench", "directory for the saved samples")
	flag.BoolVar(&o.curves, "curves", false, "measure latency against load, and cost against size, queues, connections and backlog; with -publish, write only these results")
	flag.BoolVar(&o.protocols, "protocols", false, "measure AMQP 1.0, MQTT and STOMP; with -publish, write only their results")
	flag.BoolVar(&o.features, "features", false, "measure Warren's deduplication, message groups, selectors, transactions, quotas and scheduling; with -publish, write only their results")
	flag.BoolVar(&o.streams, "streams", false, "measure publishing and replay over the stream protocol; with -publish, write only these results")
	flag.DurationVar(&o.stepLimit, "step-limit", 20*time.Second, "with -curves, the time allowed to add the queues, connections or backlog for the next point; a slower broker's curve ends there")
	flag.BoolVar(&o.publish, "publish", false, "measure nothing, and write the newest saved run or FILE into the benchmark pages in docs/start")
	flag.Usage = func() {
		fmt.Fprint(flag.CommandLine.Output(), usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	if (o.protocols || o.features) && !isSet("rounds") {
		o.rounds = 2
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func isSet(name string) (set bool) {
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

func (o options) mode() string {
	switch {
	case o.curves:
		return bench.ModeCurves
	case o.protocols:
		return bench.ModeProtocols
	case o.features:
		return bench.ModeFeatures
	case o.streams:
		return bench.ModeStreams
	}
	return bench.ModeTable
}

var defaultDurations = map[string]time.Duration{
	bench.ModeTable:     bench.SampleDuration,
	bench.ModeCurves:    1500 * time.Millisecond,
	bench.ModeProtocols: 2 * time.Second,
	bench.ModeFeatures:  2 * time.Second,
}

func run(ctx context.Context, o options) error {
	if o.duration == 0 {
		o.duration = defaultDurations[o.mode()]
	}
	if err := o.validate(); err != nil {
		return err
	}
	switch {
	case o.publish:
		return publish(o.results, flag.Arg(0), o.mode())
	case o.curves:
		return runCurves(ctx, o)
	}
	return runTable(ctx, o)
}

func (o options) validate() (err error) {
	flag.Visit(func(f *flag.Flag) {
		switch {
		case o.publish && !slices.Contains([]string{"publish", "results", "curves", "protocols", "features", "streams"}, f.Name):
			err = fmt.Errorf("-publish measures nothing; remove -%s", f.Name)
		case o.features && (f.Name == "brokers" || f.Name == "before"):
			err = fmt.Errorf("-features measures one build of Warren; remove -%s", f.Name)
		case o.curves && f.Name == "rounds":
			err = errors.New("-curves measures each point once; remove -rounds")
		case o.curves && f.Name == "resume":
			err = errors.New("-curves cannot be resumed; remove -resume")
		case o.streams && f.Name == "nodes":
		case o.streams && f.Name == "duration":
			err = errors.New("-streams uses a fixed number of messages; remove -duration")
		case o.mode() != bench.ModeTable && slices.Contains([]string{"profiles", "nodes", "clients"}, f.Name):
			err = fmt.Errorf("-%s does not apply to -%s; remove it", f.Name, o.mode())
		case !o.curves && f.Name == "step-limit":
			err = errors.New("-step-limit applies only to -curves")
		}
	})
	switch {
	case flag.NArg() > 0 && !o.publish:
		return fmt.Errorf("unexpected argument %q; see -help", flag.Arg(0))
	case flag.NArg() > 1:
		return errors.New("-publish writes one run; give at most one file")
	case o.curves && o.protocols, o.features && (o.curves || o.protocols), o.streams && (o.curves || o.protocols || o.features):
		return errors.New("-curves, -protocols, -features and -streams are separate runs; use only one of them")
	case o.rounds < 1:
		return fmt.Errorf("-rounds is %d; use 1 or more", o.rounds)
	case o.duration < 100*time.Millisecond && !o.streams:
		return fmt.Errorf("-duration is %v; use 100ms or more", o.duration)
	case o.stepLimit < time.Second:
		return fmt.Errorf("-step-limit is %v; use 1s or more", o.stepLimit)
	}
	return err
}

func runTable(ctx context.Context, o options) error {
	workloads, table := bench.TableWorkloads(o.duration), (*bench.Report).Tables
	switch {
	case o.protocols:
		workloads, table = bench.ProtocolWorkloads(o.duration), (*bench.Report).Table
	case o.features:
		workloads, table = bench.FeatureWorkloads(o.duration), (*bench.Report).FeatureTable
	case o.streams:
		workloads, table = bench.StreamWorkloads(), (*bench.Report).StreamTables
	}
	workloads, err := selectWorkloads(o, workloads)
	if err != nil {
		return err
	}
	setups, err := selectSetups(o)
	if err != nil {
		return err
	}
	report, err := newReport(ctx, o)
	if err != nil {
		return err
	}
	plan := bench.Plan{Brokers: report.Brokers, Setups: setups, Workloads: workloads}
	if plan.Missing(report) == 0 {
		return errors.New("no selected workload runs with the selected brokers, profiles and nodes; see docs/start/benchmarks.md")
	}
	if o.resume {
		if err := resume(report, o.results); err != nil {
			return err
		}
	}
	if err := measureMachine(report, slices.Contains(setups, bench.Cloud)); err != nil {
		return err
	}
	fmt.Printf("Samples: %d saved, %d to take.\n", len(report.Samples), plan.Missing(report))
	err = bench.RunTable(ctx, os.Stderr, report, plan, o.results)
	fmt.Printf("\n%s", table(report))
	return errors.Join(err, save(report, o.results))
}

func resume(report *bench.Report, dir string) error {
	path, err := newestRun(dir, report.Mode)
	if path == "" {
		return err
	}
	earlier, err := bench.Load(path)
	if err != nil {
		return err
	}
	if err := report.Resume(earlier); err != nil {
		return fmt.Errorf("cannot resume %s: %w; remove -resume to start a new run", path, err)
	}
	return nil
}

func runCurves(ctx context.Context, o options) error {
	names, err := selection("-workloads", o.workloads, bench.Curves())
	if err != nil {
		return err
	}
	report, err := newReport(ctx, o)
	if err != nil {
		return err
	}
	if err := measureMachine(report, false); err != nil {
		return err
	}
	report.StepLimit = o.stepLimit
	err = bench.RunCurves(ctx, os.Stderr, report, names)
	for _, name := range names {
		fmt.Printf("\nThe last points of the %s curve:\n\n%s", name, report.CurveTable(name))
	}
	return errors.Join(err, save(report, o.results))
}

// newReport prepares the selected brokers and identifies the machine.
func newReport(ctx context.Context, o options) (*bench.Report, error) {
	ids, err := selectBrokers(o)
	if err != nil {
		return nil, err
	}
	report := &bench.Report{Mode: o.mode(), Rounds: o.rounds, Duration: o.duration}
	if report.Machine, err = bench.Inspect(os.TempDir()); err != nil {
		return nil, err
	}
	for _, id := range ids {
		b, err := prepare(ctx, id, o)
		if err != nil {
			return nil, fmt.Errorf("broker %s: %w", id, err)
		}
		report.Brokers = append(report.Brokers, b)
	}
	report.Date = time.Now()
	return report, nil
}

// measureMachine prints the machine's limits and the cloud profile's delays, and measures them unless the report has them. For the cloud
// profile, it restarts the command in a private network namespace, so the brokers must already be installed.
func measureMachine(report *bench.Report, withCloud bool) (err error) {
	if withCloud {
		if err = cloud.Isolate(); err == nil && report.Delays == (bench.Delays{}) {
			report.Delays, err = bench.MeasureDelays(os.TempDir())
		}
		if err != nil {
			return fmt.Errorf("cloud profile: %w; run as root, or leave it out with -profiles local", err)
		}
	}
	if report.Limits == (bench.Limits{}) {
		if report.Limits, err = bench.MeasureLimits(os.TempDir()); err != nil {
			return err
		}
	}
	fmt.Printf("%s.\nOn this machine, %s.\n", report.Machine, report.Limits)
	if withCloud {
		fmt.Printf("In the cloud profile, %s.\n", report.Delays)
	}
	return nil
}

func save(report *bench.Report, dir string) error {
	if len(report.Samples) == 0 {
		return nil
	}
	path, err := report.Save(dir)
	if err != nil {
		return err
	}
	fmt.Printf("\nThe run began %v ago. Its samples are in %s.\n", time.Since(report.Date).Round(time.Second), path)
	return nil
}
