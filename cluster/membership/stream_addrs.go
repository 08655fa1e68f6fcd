package membership

import (
	"strings"

	"github.com/warrenmq/warren/internal/wait"
)

// SetStreamAddrs announces where this node accepts clients of the stream protocol, without and with TLS. Each address is host:port, or ""
// for none. Other nodes replace an empty or unspecified host with the host of the gossip address. Nothing changes if the metadata would
// become too large.
func (m *Membership) SetStreamAddrs(plain, secure string) (err error) {
	changed := false
	m.table.update(func(self *Member) {
		next := *self
		next.StreamAddr, next.StreamTLSAddr = plain, secure
		next.ClusterID = strings.Repeat("0", clusterIDBytes) // leave room for the ID, which may come later
		_, err = encodeMeta(next)
		changed = err == nil && (self.StreamAddr != plain || self.StreamTLSAddr != secure)
		if changed {
			self.StreamAddr, self.StreamTLSAddr = plain, secure
		}
	})
	if changed {
		wait.Signal(m.announce)
	}
	return err
}
