// Command cmd implements `make bench`. It compares Warren with RabbitMQ and NATS JetStream, saves the samples, and writes saved results to
// the documentation. The script test/bench/run builds the command and starts it in the repository root.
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
	"github.com/warrenmq/warren/test/bench/floor"
)

const usage = `Usage: test/bench/run [flags]
       test/bench/run -publish [-disruptions] [FILE]
       test/bench/run -compare FILE FILE

Compares Warren with RabbitMQ and NATS JetStream. Without flags, a run takes about 18 minutes.
docs/start/benchmarks.md has the method and examples.

`

type options struct {
	brokers, workloads       string
	profiles, nodes, clients string
	warren, before           string
	rounds                   int
	duration, stepLimit      time.Duration
	curves, publish          bool
	protocols, features      bool
	streams, compare         bool
	disruptions              bool
	results                  string
}

func main() {
	floor.ServeIfNode()
	var o options
	flag.StringVar(&o.brokers, "brokers", "", "comma-separated brokers to measure: "+strings.Join(bench.BrokerIDs(), ", ")+
		"\nclassic and rabbitmq are RabbitMQ with classic and quorum queues, nats-sync syncs every message,"+
		"\nbefore is the build given by -before, and floor is a program that only replicates and syncs, for confirm-each;"+
		"\none-replica is Warren with one replica per queue, for the group many-queues, and seven-nodes is Warren on 7 nodes, for scale-out"+
		"\n(default: all; with -curves, rabbitmq, nats-sync and warren; with -protocols, -disruptions or -streams, rabbitmq and warren;"+
		"\nwith -features, only warren)")
	flag.StringVar(&o.workloads, "workloads", "", "comma-separated workloads or groups of workloads to run"+
		" (default: a selection; in the other modes, all)"+
		"\nthe group steady: "+strings.Join(namesInGroup(groupSteady), ", ")+
		"\nthe group many-queues: "+strings.Join(namesInGroup(groupManyQueues), ", ")+
		"\nthe group streams: "+strings.Join(namesInGroup(groupStreams), ", ")+
		"\nthe group patterns: "+strings.Join(namesInGroup(groupPatterns), ", ")+
		"\nwith -protocols: "+strings.Join(names(bench.ProtocolWorkloads(0)), ", ")+
		"\nwith -features: "+strings.Join(names(bench.FeatureWorkloads(0)), ", ")+
		"\nwith -disruptions: "+strings.Join(names(bench.DisruptionWorkloads(0)), ", ")+
		"\nwith -curves: "+strings.Join(bench.Curves(), ", "))
	flag.StringVar(&o.profiles, "profiles", "", "comma-separated latency profiles: local or cloud; cloud delays the packets and syncs of 3 nodes"+
		"\n(default: both; with -workloads or -disruptions, local)")
	flag.StringVar(&o.nodes, "nodes", "", "comma-separated cluster sizes: 3 or 1 (default: both; with -workloads, 3)")
	flag.StringVar(&o.clients, "clients", "", "comma-separated numbers of clients that run each pattern: 1 or 32"+
		" (default: both; with -workloads, 1)")
	flag.StringVar(&o.warren, "warren", "bin/warren", "executable or git revision of the Warren build to measure")
	flag.StringVar(&o.before, "before", "", "executable or git revision of a second Warren build to compare with")
	flag.IntVar(&o.rounds, "rounds", bench.DefaultRounds, fmt.Sprintf("number of samples per broker and workload;"+
		"\nunless this flag is set, a run without -workloads takes %d for the headline ratios",
		bench.DefaultHeadlineRounds))
	flag.DurationVar(&o.duration, "duration", 0, "duration of each sample; a saturated workload takes twice as long, and idle 5 times"+
		"\n(default 1s; with -protocols, -features or -disruptions, 2s; with -curves, 1.5s)")
	flag.StringVar(&o.results, "results", "data/bench", "directory for the saved samples")
	flag.BoolVar(&o.curves, "curves", false, "measure latency against load, and cost against size, queues, connections and backlog")
	flag.BoolVar(&o.protocols, "protocols", false, "measure AMQP 1.0, MQTT and STOMP")
	flag.BoolVar(&o.features, "features", false, "measure Warren's deduplication, message groups, selectors, job queues, transactions, quotas and scheduling")
	flag.BoolVar(&o.disruptions, "disruptions", false, "measure a quiet queue beside bulk publishers, and the pause after a leader is killed; with -publish, write only these results")
	flag.BoolVar(&o.streams, "streams", false, "measure publishing and replay over the stream protocol, in all sizes and on 1 and 3 nodes")
	flag.DurationVar(&o.stepLimit, "step-limit", 20*time.Second, "with -curves, the time allowed to add the queues, connections or backlog for the next point; a slower broker's curve ends there")
	flag.BoolVar(&o.publish, "publish", false, "measure nothing, and write the newest saved main run or FILE into the documentation")
	flag.BoolVar(&o.compare, "compare", false, "measure nothing, and fail if the headline ratios of two saved runs differ by more than 20%")
	flag.Usage = func() {
		fmt.Fprint(flag.CommandLine.Output(), usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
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
	case o.disruptions:
		return bench.ModeDisruptions
	}
	return bench.ModeTable
}

var defaultDurations = map[string]time.Duration{
	bench.ModeTable:       bench.DefaultDuration,
	bench.ModeCurves:      1500 * time.Millisecond,
	bench.ModeProtocols:   2 * time.Second,
	bench.ModeFeatures:    2 * time.Second,
	bench.ModeDisruptions: bench.DisruptionDuration,
}

func run(ctx context.Context, o options) error {
	if o.duration == 0 {
		o.duration = defaultDurations[o.mode()]
	}
	if err := o.validate(); err != nil {
		return err
	}
	switch {
	case o.compare:
		return compare(flag.Args())
	case o.publish:
		return publish(o.results, flag.Arg(0), o.mode())
	case o.curves:
		return runCurves(ctx, o)
	}
	return runTable(ctx, o)
}

func (o options) validate() (err error) {
	modes := []bool{o.curves, o.protocols, o.features, o.streams, o.disruptions}
	modes = slices.DeleteFunc(modes, func(set bool) bool { return !set })
	flag.Visit(func(f *flag.Flag) {
		switch {
		case o.compare && f.Name != "compare":
			err = fmt.Errorf("-compare measures nothing; remove -%s", f.Name)
		case o.publish && !slices.Contains([]string{"publish", "results", "curves", "protocols", "features", "streams", "disruptions"}, f.Name):
			err = fmt.Errorf("-publish measures nothing; remove -%s", f.Name)
		case o.features && (f.Name == "brokers" || f.Name == "before"):
			err = fmt.Errorf("-features measures one build of Warren; remove -%s", f.Name)
		case o.curves && f.Name == "rounds":
			err = errors.New("-curves measures each point once; remove -rounds")
		case o.streams && f.Name == "nodes", o.disruptions && f.Name == "profiles":
		case o.streams && f.Name == "duration":
			err = errors.New("-streams uses a fixed number of messages; remove -duration")
		case o.mode() != bench.ModeTable && slices.Contains([]string{"profiles", "nodes", "clients"}, f.Name):
			err = fmt.Errorf("-%s does not apply to -%s; remove it", f.Name, o.mode())
		case !o.curves && f.Name == "step-limit":
			err = errors.New("-step-limit applies only to -curves")
		}
	})
	switch {
	case flag.NArg() > 0 && !o.publish && !o.compare:
		return fmt.Errorf("unexpected argument %q; see -help", flag.Arg(0))
	case flag.NArg() > 1 && o.publish:
		return errors.New("-publish writes one run; give at most one file")
	case len(modes) > 1:
		return errors.New("-curves, -protocols, -features, -streams and -disruptions are separate runs; use only one of them")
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
	table := (*bench.Report).Tables
	switch {
	case o.protocols:
		table = (*bench.Report).Table
	case o.features:
		table = (*bench.Report).FeatureTable
	case o.streams:
		table = (*bench.Report).StreamTables
	case o.disruptions:
		table = (*bench.Report).DisruptionTable
	}
	workloads, err := selectWorkloads(o)
	if err != nil {
		return err
	}
	ids, err := selectBrokers(o)
	if err != nil {
		return err
	}
	if ids = bench.BrokersOf(workloads, ids); len(ids) == 0 {
		return errors.New("no selected workload runs with the selected brokers, profiles, nodes and clients; see -help")
	}
	report, err := newReport(ctx, o, ids)
	if err != nil {
		return err
	}
	if o.mode() == bench.ModeTable && o.workloads == "" && !isSet("rounds") {
		report.HeadlineRounds = bench.DefaultHeadlineRounds
	}
	if slices.ContainsFunc(workloads, func(w bench.Workload) bool { return w.Setup == bench.Cloud }) {
		if err := prepareCloud(report); err != nil {
			return fmt.Errorf("cloud profile: %w; run as root, or leave it out with -profiles local", err)
		}
	}
	fmt.Printf("%s.\n", report.Machine)
	err = bench.RunTable(ctx, os.Stderr, report, workloads, o.results)
	fmt.Printf("\n%s", table(report))
	return errors.Join(err, save(report, o.results))
}

func runCurves(ctx context.Context, o options) error {
	names, err := selection("-workloads", o.workloads, bench.Curves())
	if err != nil {
		return err
	}
	ids, err := selectBrokers(o)
	if err != nil {
		return err
	}
	report, err := newReport(ctx, o, ids)
	if err != nil {
		return err
	}
	fmt.Printf("%s.\n", report.Machine)
	report.StepLimit = o.stepLimit
	err = bench.RunCurves(ctx, os.Stderr, report, names)
	for _, name := range names {
		fmt.Printf("\nThe last points of the %s curve:\n\n%s", name, report.CurveTable(name))
	}
	err = errors.Join(err, save(report, o.results))
	plots, plotErr := report.SavePlots(o.results)
	for _, path := range plots {
		fmt.Printf("Saved the plot %s.\n", path)
	}
	return errors.Join(err, plotErr)
}

// newReport prepares the given brokers and identifies the machine.
func newReport(ctx context.Context, o options, ids []string) (_ *bench.Report, err error) {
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

// prepareCloud restarts the command in a private network namespace, so the brokers must already be installed. It then measures the delays.
func prepareCloud(report *bench.Report) (err error) {
	if err := cloud.Isolate(); err != nil {
		return err
	}
	if report.Delays, err = bench.MeasureDelays(os.TempDir()); err != nil {
		return err
	}
	fmt.Printf("In the cloud profile, %s.\n", report.Delays)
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
