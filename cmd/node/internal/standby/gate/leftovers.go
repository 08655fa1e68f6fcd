package gate

// Leftovers lists the queues and exchanges that still have a temporary name after a promotion. No more can appear before the cluster is a
// standby again, so the definitions are not searched again once there are none.
func (g *Gate) Leftovers() []string {
	s := g.Store.Get()
	if s.Frozen || s.Epoch == g.cleanEpoch.Load() {
		return nil
	}
	list := g.FindLeftovers()
	if len(list) == 0 {
		g.cleanEpoch.Store(s.Epoch)
	}
	return list
}
