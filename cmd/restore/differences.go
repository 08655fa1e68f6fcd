package restore

import (
	"fmt"
	"slices"
	"strings"
)

// differences compares the definitions of a fenced cluster's backup with those that the new primary has after the restore. They include
// every change that the old primary made after the recovery point. Neither cluster records which side has made a change, so they also
// include the new primary's own changes.
func differences(saved, live export, added []definition, localUsers []string) (list []string) {
	if len(saved.definitions) == 0 { // the backup of a standby that never served
		return nil
	}
	current, before, restored := make(map[string]definition), identities(saved.definitions), identities(added)
	for _, d := range live.definitions {
		current[d.String()] = d
	}
	note := func(d definition, text string) {
		if d.isCopied(localUsers) && !d.isKept() {
			list = append(list, fmt.Sprintf("%v %s", d, text))
		}
	}
	for _, kind := range lists { // users and permissions first, because a long list is cut off
		for _, d := range saved.definitions {
			if d.list != kind.name {
				continue
			}
			if now, exists := current[d.String()]; exists && !d.equal(now) {
				note(d, "differs")
			} else if !exists && !restored[d.String()] {
				note(d, "exists only on the old primary")
			}
		}
		for _, d := range live.definitions {
			if d.list == kind.name && !before[d.String()] {
				note(d, "exists only on the new primary")
			}
		}
	}
	return list
}

// isCopied reports whether a standby copies the definition.
func (d definition) isCopied(localUsers []string) bool {
	switch d.list {
	case "users":
		return !slices.Contains(localUsers, d.text("name"))
	case "global_parameters":
		return !slices.Contains([]string{"internal_cluster_id", "cluster_name", "cluster_tags"}, d.text("name"))
	}
	return true
}

// isKept reports whether the definition is a queue that a standby has set aside, or a binding to it. No operator has made that change, and
// none could repeat it, because the name is reserved.
func (d definition) isKept() bool {
	const prefix = "amq.kept."
	switch d.list {
	case "queues":
		return strings.HasPrefix(d.text("name"), prefix)
	case "bindings":
		return d.text("destination_type") == "queue" && strings.HasPrefix(d.text("destination"), prefix)
	}
	return false
}
