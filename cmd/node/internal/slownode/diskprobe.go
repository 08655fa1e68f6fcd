package slownode

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/cluster/log"
)

const (
	probeInterval = 5 * time.Second
	// A probe writes enough to exceed the burst that a low limit on IOPS or bandwidth allows.
	probeWrites = 16
	probeBytes  = 64 << 10
)

// probeDisk reports whether a series of synchronous writes takes less than the limit on average. A throttled disk looks fast while little is
// written to it, so the node's own writes cannot show that it has recovered.
func probeDisk(ctx context.Context, fs log.FS, name string, limit time.Duration) (fast bool, err error) {
	f, err := fs.Create(name)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := fs.Remove(name); err != nil { // at once, so that a crash leaves no file behind
		return false, err
	}
	block, deadline := make([]byte, probeBytes), time.Now().Add(probeWrites*limit)
	for range probeWrites {
		if err := errors.Join(f.WriteV([][]byte{block}, 0), f.Sync()); err != nil {
			return false, err
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return false, nil
		}
	}
	return true, nil
}
