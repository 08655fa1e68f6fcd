package cluster

// Deprecated: Use Metrics.
type Figures = Metrics

// Deprecated: Use LevelChanged.
func (e *Engines) Raised() { e.LevelChanged() }
