// Package operator plays the operator of two clusters. Under numbered traffic and faults, it runs a history of warrenctl's commands, and
// then follows the clusters' own advice. test/sim runs it in virtual time, and test/proof on real processes. It checks that:
//
//   - no confirmed message is lost, unless a forced command has named its queue in a dry run, or no running node had the message
//   - a forced recovery keeps the messages of a running survivor, even if it has named their queue
//   - a dry run and a refused command change nothing
//   - the commands in doctor's findings make both clusters healthy once the faults have ended
//
// A history is a list of operations. An operation does nothing if it does not apply, so that Shrink can leave any of them out.
package operator

import (
	"context"

	"github.com/warrenmq/warren/test/chaos/promotion"
)

// Slots is the number of machines of a cluster. Those without a member can join it.
const Slots = 5

// Sizes returns the initial node counts of the primary and of the other cluster for a seed.
func Sizes(seed uint64) [2]int { return [][2]int{{3, 3}, {3, 1}, {5, 3}, {3, 3}, {5, 1}}[seed%5] }

// Machine runs one node.
type Machine interface {
	Name() string
	Dir() string // the data directory, for the control socket
	Running() bool
	Start() error
	Kill() error
	Stop(ctx context.Context) error
	// Wipe empties the disk of a stopped machine. Its node then forms a cluster of the given size, or joins one if that is 0.
	Wipe(expect int) error
}

// Cluster is one of the two clusters. All its machines are stopped at first.
type Cluster struct {
	Site     *promotion.Site // has a node for each machine
	Machines [Slots]Machine
	Size     int // the number of members at the start
}

// World is what a history runs on.
type World struct {
	Clusters [2]Cluster // the first one is the primary at the start
	CutLink  func() (heal func())
	TempDir  string // for backups
	Logf     func(format string, args ...any)

	Tiered   bool // both clusters have an object store
	RealDirs bool // the nodes manage their data directories, which reset needs
	// Upgrade, if set, makes a stopped machine run the current build. The machines start with an earlier release.
	Upgrade func(Machine)
}
