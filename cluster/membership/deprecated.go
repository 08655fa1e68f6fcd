package membership

// Deprecated: Use ProbeResult.
type Sight = ProbeResult

// Deprecated: Use SkipLeaveNotice.
func (m *Membership) SkipFarewell() { m.SkipLeaveNotice() }
