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
	workloads := slices.DeleteFunc(Workloads(15*time.Second), func(w Workload) bool { return w.Name != "1k" && w.Name != "12b" })
	measure := func(b Broker) ([]Result, error) {
		return turn{broker: b, round: 1, workloads: workloads}.run(ctx, out, func(Result) error { return nil })
	}
	warren, err = measure(Warren(IDWarren, "Warren", "", cluster.Options{}))
	if err != nil {
		return warren, nil, err
	}
	rabbit, err = measure(RabbitMQ(IDRabbitMQ, "", "", false))
	if errors.Is(err, cluster.ErrNotInstalled) {
		fmt.Fprintf(out, "no comparison: %v\n", err)
		return warren, nil, nil
	}
	return warren, rabbit, err
}
