package meta

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// Raft never responds to a transfer that is still in its queue when it stops, so the shutdown must track transfers like other requests.
func TestNoLeadershipTransferStartsDuringShutdown(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		m := c.leader().running()
		m.calls.end()
		if err := m.TransferLeadership(); !errors.Is(err, raft.ErrRaftShutdown) {
			t.Errorf("TransferLeadership = %v, want %v", err, raft.ErrRaftShutdown)
		}
	})
}
