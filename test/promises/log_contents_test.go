//go:build system

package promises

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/test/cluster"
)

// requireCommands checks that a stopped node will replay every command that was added from level 4 on, so that the test data cannot lose
// one unnoticed. The exceptions are a standby's commands, and those that follow the loss of all intact copies, such as queue.LoseSegment.
func requireCommands(t *testing.T, n *cluster.Node, r release) {
	found := commandsInLog(t, n)
	found.require(t,
		"queue.CloseSegment", "queue.CommitSegment", "queue.StoreOffsets", "queue.DeleteOffset", "queue.DeclarePublisher",
		"queue.RestoreTracking", "queue.RestoreDeduplication", "queue.ChangeRetained", "queue.Interrupt", "queue.DropDeadLetters",
		"queue.DropScheduled", "deleted by an operator", "moved by an operator", "worker controls", "copy of a stream", "publishing ID",
		"sub-batch", "QoS 2 step", "claim")
	check(t, found.lacks(r.since(level.Fifth, "queue.OffloadSegment", "queue.MarkCopy", "queue.Presettle")))
	check(t, found.lacks(r.since(level.Sixth, "unique jobs", "fair key", "limit on unacknowledged messages",
		relocationStep(queue.OpenCopy), relocationStep(queue.Hold), relocationStep(queue.Arrive), relocationStep(queue.Serve), relocationStep(queue.Leave))))
	// Whether the leader joins acknowledgements and a publish batch depends on timing.
	t.Logf("an entry has a publish batch and other commands: %v", found["publish batch with other commands"])
}

func relocationStep(step queue.RelocationStep) string { return fmt.Sprint("relocation step ", step) }

// commandsInLog returns the types and variants of the commands that a stopped node will replay.
func commandsInLog(t *testing.T, n *cluster.Node) names {
	found := make(names)
	for _, commands := range entriesAfterSnapshots(t, n) {
		for _, command := range commands {
			found[fmt.Sprintf("%T", command)] = true
			switch c := command.(type) {
			case queue.Settle:
				found.addIf(c.Kind == queue.Delete, "deleted by an operator")
				found.addIf(c.Kind == queue.Move, "moved by an operator")
			case queue.Revise:
				found.addIf(c.Settings.Controls != queue.Controls{}, "worker controls")
				found.addIf(c.Settings.UniqueJobs, "unique jobs")
				found.addIf(c.Settings.FairKey != "", "fair key")
				found.addIf(c.Settings.MaxUnacked > 0, "limit on unacknowledged messages")
			case queue.Relocate:
				found[relocationStep(c.Step)] = true
			case queue.Restore:
				found.addIf(c.Copy != nil, "copy of a stream")
			case queue.Publish:
				found.addIf(len(commands) > 1, "publish batch with other commands")
				for _, s := range c.Sections {
					found.addIf(s.Sequenced, "publishing ID")
					found.addIf(s.SubBatches, "sub-batch")
				}
			case queue.ChangeFlows:
				for _, change := range c.Changes {
					found.addIf(change.Action == queue.FlowUpdate, "QoS 2 step")
					found.addIf(change.Action == queue.FlowClaim, "claim")
				}
			}
		}
	}
	return found
}

// entriesAfterSnapshots returns the commands of each entry that a queue group's newest snapshot does not cover.
func entriesAfterSnapshots(t *testing.T, n *cluster.Node) (entries [][]queue.Command) {
	dir := filepath.Join(t.TempDir(), "log") // opening a log can change its files
	copyDirectory(t, filepath.Join(n.Dir, "log"), dir)
	l, err := log.Open(log.OSFS(), dir, log.Config{Logger: slog.New(slog.DiscardHandler)})
	check(t, err)
	defer func() { check(t, l.Close()) }()
	for _, id := range l.Groups() {
		last, err := l.Group(id).LastIndex()
		check(t, err)
		for index := snapshotIndex(t, n, id) + 1; index <= last; index++ {
			var entry raft.Log
			check(t, l.Group(id).GetLog(index, &entry))
			if entry.Type == raft.LogCommand {
				commands, err := queue.Decode(entry.Data)
				check(t, err)
				entries = append(entries, commands)
			}
		}
	}
	return entries
}

// snapshotIndex returns the last log index that a group's snapshots cover. The group must have a snapshot.
func snapshotIndex(t *testing.T, n *cluster.Node, group uint64) (newest uint64) {
	dir := filepath.Join(n.Dir, "groups", fmt.Sprint(group), "snapshots")
	snapshots, err := os.ReadDir(dir)
	check(t, err)
	for _, s := range snapshots {
		var term, index uint64
		_, err := fmt.Sscanf(s.Name(), "%d-%d-", &term, &index)
		check(t, err)
		newest = max(newest, index)
	}
	if newest == 0 {
		t.Fatalf("no snapshot in %s", dir)
	}
	return newest
}
