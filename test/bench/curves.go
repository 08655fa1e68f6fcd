//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/warrenmq/warren/test/internal/wait"
)

// Curve names, as used in flags and saved results.
const (
	curveSize        = "size"
	curveLatency     = "latency"
	curveQueues      = "queues"
	curveConnections = "connections"
	curveBacklog     = "backlog"
)

// Curves returns the names of all curves.
func Curves() []string {
	return []string{curveSize, curveLatency, curveQueues, curveConnections, curveBacklog}
}

const (
	probeRate = 500 // publish rate for the queue and connection curves, in messages per second

	maxConnections = 20_000
	spareFiles     = 200 // file descriptors reserved for uses other than idle connections
	dialers        = 32

	maxBacklog  = 10_000_000
	backlogStep = 500_000
	backlogSize = 12 // bytes per message; larger messages would take much longer and need gigabytes of disk space

	sustainedShare = 0.8 // a curve stops once the broker confirms less than this fraction of the offered load
)

// curve is a series of measurements on one cluster.
type curve struct {
	name    string
	points  []int
	measure func(c *curveRun, ctx context.Context, x int) (Result, error)
}

// curveRun tracks one broker's progress along a curve.
type curveRun struct {
	*session
	duration  time.Duration
	stepLimit time.Duration
	reached   int // number of queues, connections or messages created so far
}

// RunCurves measures the named curves on every broker in the report and adds the samples to the report. If a broker reaches a limit, its
// curve ends early without an error.
func RunCurves(ctx context.Context, progress io.Writer, report *Report, names []string) error {
	plan, err := curvePlan()
	if err != nil {
		return err
	}
	var failures []error
	for i, curves := range plan {
		for _, b := range rotate(report.Brokers, i) {
			selected := slices.DeleteFunc(slices.Clone(curves), func(c curve) bool { return !slices.Contains(names, c.name) || !onCurve(b, c.name) })
			if len(selected) > 0 && ctx.Err() == nil {
				failures = append(failures, runCurves(ctx, progress, report, b, selected))
			}
		}
	}
	return errors.Join(append(failures, ctx.Err())...)
}

// onCurve reports whether a curve is measured for a broker. To save time, NATS skips the two slowest curves.
func onCurve(b Broker, curve string) bool {
	return !isNATS(b.ID) || (curve != curveQueues && curve != curveBacklog)
}

// mostConnections returns the number of idle connections to open: maxConnections, capped by the open file limit.
func mostConnections() (int, error) {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return 0, fmt.Errorf("read the open file limit: %w", err)
	}
	if files.Cur <= spareFiles {
		return 0, fmt.Errorf("the open file limit is %d; raise it above %d with ulimit -n", files.Cur, spareFiles)
	}
	return int(min(files.Cur, maxConnections+spareFiles)) - spareFiles, nil
}

// curvePlan groups the curves that can share a cluster. A curve that reports memory use gets a fresh cluster of its own.
func curvePlan() ([][]curve, error) {
	most, err := mostConnections()
	if err != nil {
		return nil, err
	}
	connections := slices.DeleteFunc([]int{200, 2000, 6000}, func(n int) bool { return n >= most })
	backlog := []int{0, 100_000}
	for n := backlogStep; n <= maxBacklog; n += backlogStep {
		backlog = append(backlog, n)
	}
	return [][]curve{
		{
			{curveSize, []int{12, kib, 8 * kib, 64 * kib, 640 * kib}, (*curveRun).atSize},
			{curveLatency, []int{500, 1000, 2000, 4000, 8000, 16_000, 32_000, 64_000}, (*curveRun).atRate},
		},
		{{curveQueues, []int{10, 100, 1000, 3000, 6000, 10_000}, (*curveRun).atQueues}},
		{{curveConnections, append(connections, most), (*curveRun).atConnections}},
		{{curveBacklog, backlog, (*curveRun).atBacklog}},
	}, nil
}

func runCurves(ctx context.Context, progress io.Writer, report *Report, b Broker, curves []curve) (err error) {
	s, err := startSession(ctx, b, Local, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	for _, c := range curves {
		fmt.Fprintf(progress, "%s curve: %s\n", c.name, b.Title)
		run := &curveRun{session: s, duration: report.Duration, stepLimit: report.StepLimit}
		for _, x := range c.points {
			start := time.Now()
			r, err := c.measure(run, ctx, x)
			if err != nil {
				r = Result{Error: err.Error()}
			}
			r.Broker, r.Workload = b.ID, c.name
			if r.Stopped == "" {
				r.X = x
			}
			printSample(progress, integer(r.X), r, time.Since(start))
			report.Samples = append(report.Samples, r)
			if err != nil {
				return fmt.Errorf("%s, %s curve at %d: %w", b.Title, c.name, x, err)
			}
			if r.Stopped != "" {
				fmt.Fprintf(progress, "  stopped: %s\n", r.Stopped)
				break
			}
		}
	}
	return nil
}

func (c *curveRun) atSize(ctx context.Context, size int) (Result, error) {
	window := min(saturatedWindow, saturatedWindow*64*kib/size) // above 64 KiB, shrink the window to cap the bytes in flight
	return c.measure(ctx, Workload{Name: fmt.Sprint("size", size), Size: size, Window: window}.withDefaults(c.duration))
}

func (c *curveRun) atRate(ctx context.Context, rate int) (Result, error) {
	r, err := c.measure(ctx, Workload{Name: fmt.Sprint("rate", rate), Size: kib, Window: openWindow, Rate: rate}.withDefaults(c.duration))
	if err == nil && r.PerSec < sustainedShare*float64(rate) {
		r.X, r.Stopped = rate, fmt.Sprintf("confirmed only %s messages/s", number(r.PerSec))
	}
	return r, err
}

// probe returns the light workload that runs while the cluster has many queues or connections.
func (c *curveRun) probe(name string, queues int) Workload {
	return Workload{Name: name, Queues: queues, Size: kib, Window: openWindow, Rate: probeRate}.withDefaults(c.duration)
}

// grown checks that the cluster has reached x queues, connections or messages. If it has not, grown marks r as the end of the curve.
func (c *curveRun) grown(r *Result, x int) {
	if c.reached < x {
		r.X, r.Stopped = c.reached, fmt.Sprintf("did not reach %s within %.0f s", integer(x), c.stepLimit.Seconds())
	}
}

// atQueues adds queues with one consumer each, and publishes to the queues in round-robin order.
func (c *curveRun) atQueues(ctx context.Context, queues int) (r Result, err error) {
	w := c.probe(curveQueues, queues)
	t := w.topology()
	err = c.within(ctx, c.stepLimit+c.duration+overheadLimit, func(ctx context.Context) error {
		added, err := c.eachQueue(t, c.reached, time.Now().Add(c.stepLimit), func(c Client, queue int) error { return c.Declare(ctx, t, queue) })
		if err != nil {
			return err
		}
		if c.reached += added; c.reached == 0 {
			return fmt.Errorf("no queue was declared within %v", c.stepLimit)
		}
		t.Queues = c.reached
		if err := errors.Join(c.awaitLeaders(ctx, t), isolate(ctx, c)); err != nil {
			return err
		}
		return c.measureMessages(ctx, w, t, &r)
	})
	c.grown(&r, queues)
	return r, err
}

// atConnections spreads additional idle connections over the nodes. The connections stay open until the cluster is killed.
func (c *curveRun) atConnections(ctx context.Context, connections int) (Result, error) {
	err := c.within(ctx, c.stepLimit+overheadLimit, func(context.Context) (err error) {
		c.reached, err = dialEach(c.reached, connections, time.Now().Add(c.stepLimit), func(i int) error {
			_, err := c.Connect(i % Nodes)
			return err
		})
		return err
	})
	if err != nil {
		return Result{}, err
	}
	r, err := c.measure(ctx, c.probe(fmt.Sprint(curveConnections, connections), 1))
	if err != nil {
		return r, err
	}
	c.grown(&r, connections)
	open, err := os.ReadDir("/proc/self/fd")
	if err == nil && len(open) < c.reached {
		err = fmt.Errorf("the broker closed idle connections: at most %d of %d are still open", len(open), c.reached)
	}
	return r, err
}

// atBacklog adds messages to a queue without a consumer. With 0 messages, it records the memory use of the idle cluster.
func (c *curveRun) atBacklog(ctx context.Context, messages int) (r Result, err error) {
	w := Workload{Name: curveBacklog, Size: backlogSize, Publishers: 2}.withDefaults(c.duration)
	t := w.topology()
	t.NoConsumer = true
	err = c.within(ctx, c.stepLimit+c.duration+overheadLimit, func(ctx context.Context) error {
		if messages == 0 {
			if err := c.declare(ctx, t); err != nil {
				return err
			}
			if err := wait.Sleep(ctx, idleDelay); err != nil {
				return err
			}
			return c.measureIdle(ctx, w.Measure, &r)
		}
		return withLoad(ctx, c, w, t, func(ctx context.Context, l *load) error {
			return c.measureLoad(ctx, l, c.stepLimit, (messages-c.reached)/w.Publishers, &r)
		})
	})
	c.reached += int(r.Count)
	c.grown(&r, messages)
	return r, err
}
