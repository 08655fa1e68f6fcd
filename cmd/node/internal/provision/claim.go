package provision

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/cmd/internal/wait"
)

const (
	// claimPause is the average pause between attempts to claim the import. The pause is random, because simultaneous claims all fail.
	claimPause = 100 * time.Millisecond
	// silenceLimit is how long a running node that does not respond can delay the import.
	silenceLimit = time.Minute
)

// claim waits until no other node is importing, and reserves the import for this node. Otherwise a node that imports slowly would undo the
// changes that clients have made through a faster node. The caller must call release.
func (i *Importer) claim(ctx context.Context) (release func(), err error) {
	logged, lastClaimSeen := false, time.Now()
	for {
		release, silent, err := i.Claim(ctx)
		reason := "a node does not respond"
		switch {
		case err != nil:
			reason, lastClaimSeen = err.Error(), time.Now()
		case silent == 0:
			return release, nil
		case time.Since(lastClaimSeen) >= silenceLimit:
			i.Logger.Warn("importing definitions although some nodes do not respond", "nodes", silent)
			return release, nil
		default:
			release()
		}
		if !logged {
			i.Logger.Info("waiting to import definitions", "reason", reason)
			logged = true
		}
		if !wait.Sleep(ctx, claimPause/2+rand.N(claimPause)) {
			return nil, ctx.Err()
		}
	}
}
