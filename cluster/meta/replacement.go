package meta

import (
	"slices"

	"github.com/warrenmq/warren/cluster/security"
)

// Replaced reports whether a server can never come back, because it was removed or its node has rejoined with a new ServerID. A group still
// lists such a server until the group's leader removes it.
func (ls *localState) Replaced(id string) bool {
	return slices.Contains(ls.Forgotten(), id) || superseded(ls.Nodes(), id)
}

// AwaitsVote reports whether this node is waiting to become a voter in the meta group. It also reports true while an old ServerID of this
// node is still a voter.
func (m *membership) AwaitsVote() bool {
	s, intact := m.Status(), 0
	for _, id := range s.Voters {
		switch {
		case !m.local.Replaced(id):
			intact++
		case security.NodeName(id) == security.NodeName(m.cfg.Self.ID):
			return true
		}
	}
	return s.Lost || (intact < m.cfg.MaxVoters && !slices.Contains(s.Voters, m.cfg.Self.ID))
}

// replacing reports whether any node has rejoined with a new ServerID while its old ServerID is still registered.
func (v *view) replacing() bool {
	return slices.ContainsFunc(v.nodes, func(n Node) bool { return superseded(v.nodes, n.ID) })
}
