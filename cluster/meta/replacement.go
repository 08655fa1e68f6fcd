package meta

import (
	"slices"

	"github.com/warrenmq/warren/cluster/security"
)

// Replaced reports whether a server can never come back: it was forgotten, or another server has
// joined under its name. Groups list such a server until their leaders have removed it.
func (m *Meta) Replaced(id string) bool {
	return slices.Contains(m.Forgotten(), id) || superseded(m.Nodes(), id)
}

// AwaitsVote reports whether this node still has to be promoted to voter in the meta group, or the server that it replaced is
// still a voter.
func (m *Meta) AwaitsVote() bool {
	s, intact := m.Status(), 0
	for _, id := range s.Voters {
		switch {
		case !m.Replaced(id):
			intact++
		case security.NodeName(id) == security.NodeName(m.cfg.Self.ID):
			return true
		}
	}
	return s.Lost || (intact < m.cfg.MaxVoters && !slices.Contains(s.Voters, m.cfg.Self.ID))
}

// replacing reports whether a server has been superseded and is not forgotten yet.
func (v *view) replacing() bool {
	return slices.ContainsFunc(v.nodes, func(n Node) bool { return superseded(v.nodes, n.ID) })
}
