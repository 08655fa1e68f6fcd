package alarm

// Deprecated: Use SetPeerAlarms.
func (a *Alarms) Heard(serverID string, k Kind) { a.SetPeerAlarms(serverID, k) }

// Deprecated: Use PeerAlarms.
func (a *Alarms) Short(serverID string) Kind { return a.PeerAlarms(serverID) }

// Deprecated: Use ClearPeerAlarms.
func (a *Alarms) Gone(serverID string) { a.ClearPeerAlarms(serverID) }
