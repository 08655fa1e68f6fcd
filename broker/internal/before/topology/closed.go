package topology

// SetClosed records why the cluster refuses changes of definitions, as a standby does, or nil if it is open. Apply does not refuse them
// itself, but a closed Topology keeps an auto-delete exchange that loses its last binding. Like the level, the value is not in snapshots,
// and all replicas must set it at the same log entry.
func (t *Topology) SetClosed(refusal error) { t.closed = refusal }

// Closed returns the value of SetClosed.
func (t *Topology) Closed() error { return t.closed }
