//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

// Run implements the "bench" proof (see test/proof). It measures two workloads once each, at full load, on Warren (without a cluster
// secret) and on Debian's RabbitMQ. If RabbitMQ is not installed, Run prints a notice and returns only Warren's results.
func Run(ctx context.Context, out io.Writer) (warren, rabbit []Result, err error) {
	workloads := slices.DeleteFunc(steadyWorkloads(8*time.Second), func(w Workload) bool { return w.Name != "1k" && w.Name != "12b" })
	warren, err = measureAlone(ctx, out, Warren(IDWarren, "Warren", "", cluster.Options{}, AMQPOnly), workloads)
	if err != nil {
		return warren, nil, err
	}
	rabbit, err = measureAlone(ctx, out, RabbitMQ(IDRabbitMQ, "", "", AMQPOnly), workloads)
	if errors.Is(err, cluster.ErrNotInstalled) {
		fmt.Fprintf(out, "no comparison: %v\n", err)
		return warren, nil, nil
	}
	return warren, rabbit, err
}

// measureAlone takes one sample of each workload on a new cluster.
func measureAlone(ctx context.Context, out io.Writer, b Broker, workloads []Workload) (samples []Result, err error) {
	s, err := startSession(ctx, b, Local, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	for _, w := range workloads {
		start := time.Now()
		r, err := s.measure(ctx, w)
		if err != nil {
			return samples, fmt.Errorf("%s, workload %s: %w", b.Title, w.Name, err)
		}
		r.Broker, r.Workload = b.ID, w.Name
		printSample(out, b.Title+" "+w.Name, r, time.Since(start))
		samples = append(samples, r)
	}
	return samples, nil
}
