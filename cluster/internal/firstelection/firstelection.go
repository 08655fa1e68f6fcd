// Package firstelection lets a new Raft group with one member elect its leader at once. hashicorp/raft would first wait for one to two heartbeat
// timeouts, to hear from a leader that cannot exist.
package firstelection

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Start starts an election if r is the only member of its group, and the group has never had a leader. Such a group cannot have an earlier
// leader with a lease. Any other group is left alone. Start must not run concurrently with another call of r.ReloadConfig.
func Start(r *raft.Raft) error {
	configuration := r.GetConfiguration()
	if err := configuration.Error(); err != nil {
		return fmt.Errorf("read the Raft configuration: %w", err)
	}
	if len(configuration.Configuration().Servers) != 1 || r.CurrentTerm() != 1 || r.LastIndex() != 1 {
		return nil
	}
	// A follower checks for a leader as soon as its heartbeat timeout is lowered. So raise the timeout, and lower it to its old value.
	usual := r.ReloadableConfig()
	raised := usual
	raised.HeartbeatTimeout += time.Nanosecond
	raised.ElectionTimeout += time.Nanosecond
	for _, c := range []raft.ReloadableConfig{raised, usual} {
		if err := r.ReloadConfig(c); err != nil {
			return fmt.Errorf("reload the Raft timeouts: %w", err)
		}
	}
	return nil
}
