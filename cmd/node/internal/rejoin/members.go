package rejoin

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/security"
)

const (
	// savedGrace is how long a restarted node waits for the current member list before it relies on the saved one. The saved list may
	// name a node that was removed in the meantime, but a node without a majority has no other.
	savedGrace = 10 * time.Second
	// saveRetry is the pause after a failed attempt to save the list.
	saveRetry = time.Minute
)

// MembersConfig holds the dependencies of Members.
type MembersConfig struct {
	Self  string // this node's ServerID
	Store interface {
		Members() (map[string]string, error)
		SaveMembers(map[string]string) error
	}
	// Registered returns the ServerIDs in the meta group. The result is current once this node has caught up with the group.
	Registered func() (ids []string, current bool)
	HasLeader  func() bool            // reports whether the meta group has a leader
	Address    func(id string) string // returns the gossip address of a node, or "" if gossip does not know it
	Connected  func(id string) bool
	Logger     *slog.Logger
}

// Members remembers the other members' addresses across restarts, so that this node can look for a missing member for as long as it is
// registered. Unlike seeds, these addresses are never used to join gossip.
type Members struct {
	cfg     MembersConfig
	started time.Time

	mu         sync.Mutex
	addresses  map[string]string // by ServerID
	saved      map[string]string
	saveFailed time.Time
}

// NewMembers loads the saved addresses.
func NewMembers(cfg MembersConfig) *Members {
	saved, err := cfg.Store.Members()
	if err != nil {
		cfg.Logger.Warn("cannot read the saved addresses of the other nodes; learning them again", "error", err)
	}
	return &Members{cfg: cfg, started: time.Now(), addresses: saved, saved: saved}
}

// Missing returns the registered members to which this node has no connection, ordered by ServerID. It also saves any changed addresses.
func (m *Members) Missing() (missing []membership.Missing) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if ids, current := m.cfg.Registered(); current {
		m.update(ids)
	} else if m.cfg.HasLeader() || time.Since(m.started) < savedGrace {
		return nil
	}
	present := map[string]bool{security.NodeName(m.cfg.Self): true} // by name, because a replaced member stays registered for a while
	for id := range m.addresses {
		if m.cfg.Connected(id) {
			present[security.NodeName(id)] = true
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.addresses)) {
		if !present[security.NodeName(id)] {
			missing = append(missing, membership.Missing{ID: id, Addr: m.addresses[id]})
		}
	}
	return missing
}

func (m *Members) update(registered []string) {
	addresses := make(map[string]string, len(registered))
	for _, id := range registered {
		if id != m.cfg.Self {
			addresses[id] = cmp.Or(m.cfg.Address(id), m.addresses[id])
		}
	}
	m.addresses = addresses
	if maps.Equal(addresses, m.saved) || time.Since(m.saveFailed) < saveRetry {
		return
	}
	if err := m.cfg.Store.SaveMembers(addresses); err != nil {
		m.cfg.Logger.Warn("cannot save the addresses of the other nodes", "error", err)
		m.saveFailed = time.Now()
		return
	}
	m.saved = addresses
}
