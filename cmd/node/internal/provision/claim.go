package provision

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	// claimPause is the average pause between attempts to claim the import. The pause is random, because simultaneous claims all fail.
	claimPause = 100 * time.Millisecond
	// silenceLimit is how long a running node that does not respond can delay the import.
	silenceLimit = time.Minute
)

// claim waits until no other node is importing, and reserves the import for this node. Otherwise a node that imports slowly would undo the
// changes that clients have made through a faster node. It also returns once the cluster has imported the files with the given digest.
// The caller must call release.
func (i *Importer) claim(ctx context.Context, digest string) (release func(), err error) {
	// A node that stays silent is no longer queried. A claim is visible while it waits for responses, so with slow queries the claims of
	// several waiting nodes would always conflict.
	var ignored []string
	peers := func() []string {
		return slices.DeleteFunc(i.Peers(), func(node string) bool { return slices.Contains(ignored, node) })
	}
	var silentSince map[string]time.Time
	for attempt := 1; i.Meta.Imported() != digest; attempt++ {
		release, silent, err := i.Claim(ctx, peers)
		if err == nil && len(silent) == 0 {
			return release, nil
		}
		if err == nil {
			release()
		}
		if attempt == 1 {
			i.Logger.Info("waiting to import definitions", "claimed_by_another_node", err != nil, "unresponsive_nodes", silent)
		}
		previous := silentSince
		silentSince = make(map[string]time.Time)
		for _, node := range silent {
			silentSince[node] = cmp.Or(previous[node], time.Now())
			if time.Since(silentSince[node]) >= silenceLimit {
				i.Logger.Warn("definitions import no longer waits for an unresponsive node", "node", node, "waited", silenceLimit)
				ignored = append(ignored, node)
			}
		}
		if !wait.Sleep(ctx, claimPause/2+rand.N(claimPause)) {
			return nil, ctx.Err()
		}
	}
	return func() {}, nil
}
