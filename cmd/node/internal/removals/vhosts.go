package removals

import (
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/removal"
)

// ForgetEarlierVHosts clears the record for each new virtual host, so that its users cannot see the messages of a deleted one with the same name.
func ForgetEarlierVHosts(record *removal.Record, changes []topology.Change) {
	for _, c := range changes {
		switch c.Kind {
		case topology.Reset: // the changes that follow list the existing virtual hosts
			return
		case topology.VHostAdded:
			record.Forget(c.VHost)
		}
	}
}
