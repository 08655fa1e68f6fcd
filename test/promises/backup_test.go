package promises

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

// The released build takes a backup. The released and current builds then each restore it into an empty cluster. Both clusters must have
// the same contents.
func TestBackupFromAReleasedVersionCanBeRestored(t *testing.T) {
	const saved fixture = "backup"
	someReleases(t, func(r release) bool { return r.level >= level.Third }, func(t *testing.T, released, current build) {
		start := func(b build) *cluster.Node {
			w := newCluster(t, b, cluster.Options{Size: 1, Protocols: true, Args: []string{"--groups-per-node", "2"}})
			check(t, w.Serve(within(t, time.Minute)))
			return w.Nodes[0]
		}
		source, file := start(released), filepath.Join(t.TempDir(), "released.backup")
		saved.write(t, source)
		saved.features(t, source).write(released)
		released.ctl(t, source, "backup", file)
		check(t, source.Kill())

		restore := func(b build) map[string]any {
			n := start(b)
			b.ctl(t, n, "backup", "--verify", file)
			b.ctl(t, n, "restore", file)
			found := readDefinitions(t, n)
			saved.verifyLogin(t, n)
			saved.readMessages(t, n, found)
			saved.features(t, n).verifyRestored()
			check(t, n.Kill())
			return found
		}
		compareContents(t, restore(released), restore(current))
	})
}
