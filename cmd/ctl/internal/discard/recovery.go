// Package discard describes what a forced command would discard, and which other nodes hold a copy.
package discard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Plan describes a queue group that has lost the majority of its replicas.
type Plan struct {
	Group   uint64
	Queues  int
	Missing []string
	Source  string `json:"heir"` // the surviving replica to recover from; "heir" is deprecated, but every server version sends it

	Corrupt           []string
	UnreadableEntries uint64 `json:"unreadable_entries"`
	StoresRetained    bool   `json:"stores_retained_messages"`
	LostSegments      uint64 `json:"lost_segments"`
	LostMessages      uint64 `json:"lost_segment_messages"`
}

// Erases describes the data that a forced recovery destroys.
func (p Plan) Erases() string {
	text := fmt.Sprintf("forced recovery of queue group %d erases ", p.Group)
	others := slices.DeleteFunc(slices.Clone(p.Missing), func(node string) bool { return node == p.Source })
	var parts []string
	switch {
	case p.Source == "":
		parts = append(parts, p.allMessages()+", because no usable replica is running")
	case len(others) > 0:
		parts = append(parts, "the messages that are stored only on "+strings.Join(others, ", "))
	}
	if p.UnreadableEntries > 0 {
		parts = append(parts, fmt.Sprintf("the publishes and acknowledgements in the last %d log entries on %s", p.UnreadableEntries, p.Source))
	}
	text += cmp.Or(strings.Join(parts, ", and "), "only the messages that cannot be read") + "."
	if p.LostSegments > 0 {
		text += fmt.Sprintf(" Consumers will wait for up to %d stream messages in %d segment files of which no running node has an intact copy, "+
			"until you put the files back or run give_up_stream_messages.", p.LostMessages, p.LostSegments)
	}
	if p.StoresRetained && p.Source != "" {
		text += " This group stores all retained MQTT messages, so recent changes to them can be lost too."
	}
	if len(p.Corrupt) > 0 {
		text += " The corrupt data on " + strings.Join(p.Corrupt, ", ") + " may contain intact messages. To keep it, copy the data directory before you use --force."
	}
	return text
}

// allMessages describes everything that the group stores.
func (p Plan) allMessages() string {
	const retained = "ALL retained MQTT messages of the cluster"
	queued := fmt.Sprintf("ALL messages of its %d queues", p.Queues)
	if p.Queues == 1 {
		queued = "ALL messages of its queue"
	}
	switch {
	case !p.StoresRetained && p.Queues == 0:
		return "ALL messages of its orphaned queues, if it has any"
	case !p.StoresRetained:
		return queued
	case p.Queues == 0:
		return retained
	}
	return retained + " and " + queued
}

// Outcome describes a forced recovery that has been performed.
func (p Plan) Outcome() string {
	if p.Source == "" {
		return fmt.Sprintf("Queue group %d continues empty, because no usable replica was running.", p.Group)
	}
	return fmt.Sprintf("Queue group %d continues from its replica on %s.", p.Group, p.Source)
}

// RescueHelp is the procedure that keeps the messages of another survivor during a forced boot.
const RescueHelp = "To keep the messages that a running NODE has, stop all clients. Run force_standalone_khepri_boot --force on NODE, start it again, " +
	"run backup NODE.backup there, and stop it. Then run this command with --force, start this node again, and run backup here too, " +
	"because restore --overwrite deletes this node's copy. Only then run the listed restore commands. If a copy cannot be compared, keep both backups: " +
	"restore the queue from NODE.backup into a separate, empty node, compare the messages, and republish the missing ones. " +
	"If there are shovels, federation links, message TTLs or tiered streams, first take the precautions in docs/operate/recovery.md."
