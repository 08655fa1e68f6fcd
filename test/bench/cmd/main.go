// Command cmd is make bench. It compares Warren with RabbitMQ and NATS JetStream, saves the samples, and publishes
// saved results in docs/benchmarks.md. It runs in the root of the repository; test/bench/run builds and starts it.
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
	results             string
}

func main() {
	var o options
	flag.StringVar(&o.brokers, "brokers", "", "comma-separated brokers to measure: "+strings.Join(brokerIDs, ", ")+" (default: all; with -curves, all but nats)")
	flag.StringVar(&o.workloads, "workloads", "", "comma-separated workloads to run: "+strings.Join(workloadNames(), ", ")+
		"; with -curves: "+strings.Join(bench.Curves(), ", ")+" (default: all)")
	flag.StringVar(&o.warren, "warren", "bin/warren", "executable or git revision of the Warren build to measure")
	flag.StringVar(&o.before, "before", "", "executable or git revision of a second Warren build to compare with")
	flag.IntVar(&o.rounds, "rounds", 3, "number of samples per broker and workload")
	flag.DurationVar(&o.duration, "duration", 0, "publishing time of each sample (default 2s; with -curves, 1.5s)")
	flag.StringVar(&o.results, "results", "data/bench", "directory for the saved samples")
	flag.BoolVar(&o.curves, "curves", false, "measure latency against load, and cost against size, queues, connections and backlog, instead of the table")
	flag.DurationVar(&o.stepLimit, "step-limit", 20*time.Second, "with -curves, the time that a broker has to grow from one point to the next")
	flag.BoolVar(&o.publish, "publish", false, "write the newest saved table and curves, or the files given as arguments, into docs/benchmarks.md")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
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
		case o.publish && f.Name != "publish" && f.Name != "results":
			err = fmt.Errorf("-publish measures nothing; remove -%s", f.Name)
		case o.curves && f.Name == "rounds":
			err = errors.New("-curves measures each point once; remove -rounds")
		case !o.curves && f.Name == "step-limit":
			err = errors.New("-step-limit applies only to -curves")
		}
	})
	switch {
	case flag.NArg() > 0 && !o.publish:
		return fmt.Errorf("unexpected argument %q; see -help", flag.Arg(0))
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
	names, err := selection("-workloads", o.workloads, workloadNames())
	if err != nil {
		return err
	}
	report, err := newReport(ctx, o)
	if err != nil {
		return err
	}
	report.Mode, report.Rounds = bench.ModeTable, o.rounds
	workloads := slices.DeleteFunc(bench.Workloads(o.duration), func(w bench.Workload) bool { return !slices.Contains(names, w.Name) })
	err = bench.RunTable(ctx, os.Stderr, report, workloads)
	fmt.Printf("\n%s", report.Table())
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
	ids, err := selection("-brokers", o.brokers, brokerIDs)
	if err != nil {
		return nil, err
	}
	selected := slices.Contains(ids, bench.IDBefore)
	switch {
	case o.brokers == "":
		return slices.DeleteFunc(ids, func(id string) bool { return id == bench.IDBefore && o.before == "" || id == bench.IDNATS && o.curves }), nil
	case o.before == "" && selected:
		return nil, errors.New("-brokers includes before; name that build with -before")
	case o.before != "" && !selected:
		return nil, errors.New("-before is set; add before to -brokers")
	}
	return ids, nil
}

// selection returns the known names that a comma-separated list contains, or all of them if the list is empty.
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

func workloadNames() (names []string) {
	for _, w := range bench.Workloads(0) {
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
