// Command cmd implements `make bench`. It compares Warren with RabbitMQ and NATS JetStream, saves the samples, and writes saved results to
// docs/start/benchmarks.md. The script test/bench/run builds the command and starts it in the repository root.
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
)

var brokerIDs = []string{bench.IDRabbitMQ, bench.IDNATSSync, bench.IDNATS, bench.IDBefore, bench.IDWarren}

type options struct {
	brokers, workloads  string
	warren, before      string
	rounds              int
	duration, stepLimit time.Duration
	curves, publish     bool
	protocols, features bool
	results             string
}

func main() {
	var o options
	flag.StringVar(&o.brokers, "brokers", "", "comma-separated brokers to measure: "+strings.Join(brokerIDs, ", ")+" (default: all; with -curves, all but nats; with -protocols, all but nats and nats-sync; with -features, only warren)")
	flag.StringVar(&o.workloads, "workloads", "", "comma-separated workloads to run: "+strings.Join(names(bench.Workloads(0)), ", ")+
		"; with -protocols: "+strings.Join(names(bench.ProtocolWorkloads(0)), ", ")+
		"; with -features: "+strings.Join(names(bench.FeatureWorkloads(0)), ", ")+
		"; with -curves: "+strings.Join(bench.Curves(), ", ")+" (default: all)")
	flag.StringVar(&o.warren, "warren", "bin/warren", "executable or git revision of the Warren build to measure")
	flag.StringVar(&o.before, "before", "", "executable or git revision of a second Warren build to compare with")
	flag.IntVar(&o.rounds, "rounds", 3, "number of samples per broker and workload; with -protocols or -features, the default is 2")
	flag.DurationVar(&o.duration, "duration", 0, "publishing time of each sample (default 2s; with -curves, 1.5s)")
	flag.StringVar(&o.results, "results", "data/bench", "directory for the saved samples")
	flag.BoolVar(&o.curves, "curves", false, "measure latency against load, and cost against size, queues, connections and backlog, instead of the table")
	flag.BoolVar(&o.protocols, "protocols", false, "measure AMQP 1.0, MQTT and STOMP; with -publish, write only their results")
	flag.BoolVar(&o.features, "features", false, "measure Warren's deduplication, message groups, selectors, transactions, quotas and scheduling; with -publish, write only their results")
	flag.DurationVar(&o.stepLimit, "step-limit", 20*time.Second, "with -curves, the time that a broker has to grow from one point to the next")
	flag.BoolVar(&o.publish, "publish", false, "write the newest saved table and curves, or the files given as arguments, into docs/start/benchmarks.md")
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

func run(ctx context.Context, o options) error {
	if o.duration == 0 {
		if o.duration = 2 * time.Second; o.curves {
			o.duration = 1500 * time.Millisecond
		}
	}
	if err := o.validate(); err != nil {
		return err
	}
	switch {
	case o.publish && o.protocols:
		return publishSection(o.results, flag.Args(), bench.ModeProtocols, bench.PublishProtocols)
	case o.publish && o.features:
		return publishSection(o.results, flag.Args(), bench.ModeFeatures, bench.PublishFeatures)
	case o.publish:
		return publish(o.results, flag.Args())
	case o.curves:
		return runCurves(ctx, o)
	}
	return runTable(ctx, o)
}

func (o options) validate() (err error) {
	flag.Visit(func(f *flag.Flag) {
		switch {
		case o.publish && f.Name != "publish" && f.Name != "results" && f.Name != "protocols" && f.Name != "features":
			err = fmt.Errorf("-publish measures nothing; remove -%s", f.Name)
		case o.features && (f.Name == "brokers" || f.Name == "before"):
			err = fmt.Errorf("-features measures one build of Warren; remove -%s", f.Name)
		case o.curves && f.Name == "rounds":
			err = errors.New("-curves measures each point once; remove -rounds")
		case !o.curves && f.Name == "step-limit":
			err = errors.New("-step-limit applies only to -curves")
		}
	})
	switch {
	case flag.NArg() > 0 && !o.publish:
		return fmt.Errorf("unexpected argument %q; see -help", flag.Arg(0))
	case o.curves && o.protocols, o.features && (o.curves || o.protocols):
		return errors.New("-curves, -protocols and -features are separate runs; use only one of them")
	case o.rounds < 1:
		return fmt.Errorf("-rounds is %d; use 1 or more", o.rounds)
	case o.duration < 100*time.Millisecond:
		return fmt.Errorf("-duration is %v; use 100ms or more", o.duration)
	case o.stepLimit < time.Second:
		return fmt.Errorf("-step-limit is %v; use 1s or more", o.stepLimit)
	}
	return err
}

func runTable(ctx context.Context, o options) error {
	mode, workloads, table := bench.ModeTable, bench.Workloads(o.duration), (*bench.Report).Table
	switch {
	case o.protocols:
		mode, workloads = bench.ModeProtocols, bench.ProtocolWorkloads(o.duration)
	case o.features:
		mode, workloads, table = bench.ModeFeatures, bench.FeatureWorkloads(o.duration), (*bench.Report).FeatureTable
	}
	selected, err := selection("-workloads", o.workloads, names(workloads))
	if err != nil {
		return err
	}
	report, err := newReport(ctx, o)
	if err != nil {
		return err
	}
	report.Mode, report.Rounds = mode, o.rounds
	workloads = slices.DeleteFunc(workloads, func(w bench.Workload) bool { return !slices.Contains(selected, w.Name) })
	err = bench.RunTable(ctx, os.Stderr, report, workloads)
	fmt.Printf("\n%s", table(report))
	return errors.Join(err, save(report, o.results))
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
	report.Mode, report.Rounds, report.StepLimit = bench.ModeCurves, 1, o.stepLimit
	err = bench.RunCurves(ctx, os.Stderr, report, names)
	for _, name := range names {
		fmt.Printf("\nThe last points of the %s curve:\n\n%s", name, report.CurveTable(name))
	}
	return errors.Join(err, save(report, o.results))
}

// newReport prepares the selected brokers and measures the machine.
func newReport(ctx context.Context, o options) (*bench.Report, error) {
	ids, err := selectBrokers(o)
	if err != nil {
		return nil, err
	}
	report := &bench.Report{Duration: o.duration}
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
	if report.Limits, err = bench.MeasureLimits(os.TempDir()); err != nil {
		return nil, err
	}
	fmt.Printf("%s.\nOn this machine, %s.\n", report.Machine, report.Limits)
	return report, nil
}

func selectBrokers(o options) ([]string, error) {
	if o.features {
		return []string{bench.IDWarren}, nil
	}
	known := brokerIDs
	if o.protocols {
		known = []string{bench.IDRabbitMQ, bench.IDBefore, bench.IDWarren}
	}
	ids, err := selection("-brokers", o.brokers, known)
	if err != nil {
		return nil, err
	}
	selected := slices.Contains(ids, bench.IDBefore)
	switch {
	case o.brokers == "":
		return slices.DeleteFunc(ids, func(id string) bool {
			return (id == bench.IDBefore && o.before == "") || (id == bench.IDNATS && o.curves)
		}), nil
	case o.before == "" && selected:
		return nil, errors.New("-brokers includes before; name that build with -before")
	case o.before != "" && !selected:
		return nil, errors.New("-before is set; add before to -brokers")
	}
	return ids, nil
}

// selection returns the names selected by a comma-separated list. An empty list selects all known names.
func selection(flagName, list string, known []string) ([]string, error) {
	if list == "" {
		return slices.Clone(known), nil
	}
	chosen := strings.Split(list, ",")
	for _, name := range chosen {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("%s contains the unknown name %q; choose from %s", flagName, name, strings.Join(known, ", "))
		}
	}
	return slices.DeleteFunc(slices.Clone(known), func(name string) bool { return !slices.Contains(chosen, name) }), nil
}

func names(workloads []bench.Workload) (names []string) {
	for _, w := range workloads {
		names = append(names, w.Name)
	}
	return names
}

func save(report *bench.Report, dir string) error {
	if len(report.Samples) == 0 {
		return nil
	}
	path, err := report.Save(dir)
	if err != nil {
		return err
	}
	fmt.Printf("\nThe run took %v. Its samples are in %s.\n", time.Since(report.Date).Round(time.Second), path)
	return nil
}
