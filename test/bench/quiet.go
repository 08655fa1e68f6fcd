//go:build linux

package bench

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// Clusters are quiet if, over quietInterval, they use less than quietShare of one core, plus idleShare for each cluster.
	quietInterval = 40 * time.Millisecond
	quietShare    = 0.10
	idleShare     = 0.05

	// isolateLimit caps the wait for leftover work before a sample.
	isolateLimit = 5 * time.Second
)

func totalCPU(clusters []subject) (sum time.Duration, err error) {
	for _, c := range clusters {
		cpu, err := c.cpu()
		if err != nil {
			return 0, err
		}
		sum += cpu
	}
	return sum, nil
}

// awaitQuiet waits up to limit for clusters to finish their background work, as shown by one interval with little CPU use. It returns the
// CPU time that they had used before that interval.
func awaitQuiet(ctx context.Context, limit time.Duration, clusters ...subject) (time.Duration, error) {
	quiet := (quietShare + idleShare*float64(len(clusters))) * float64(quietInterval)
	before, err := totalCPU(clusters)
	for deadline := time.Now().Add(limit); err == nil && time.Now().Before(deadline); {
		if err := wait.Sleep(ctx, quietInterval); err != nil {
			return 0, err
		}
		var after time.Duration
		if after, err = totalCPU(clusters); err == nil && float64(after-before) < quiet {
			break
		}
		before = after
	}
	return before, err
}

// isolate waits until the clusters are quiet and syncs their file system, so that leftover work does not affect the next sample.
func isolate(ctx context.Context, clusters ...subject) error {
	if _, err := awaitQuiet(ctx, isolateLimit, clusters...); err != nil {
		return err
	}
	dir, err := os.Open(os.TempDir())
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return fmt.Errorf("sync the file system of %s: %w", dir.Name(), err)
	}
	return nil
}
