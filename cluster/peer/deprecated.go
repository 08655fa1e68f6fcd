package peer

import "context"

// Deprecated: Use RequestDemotion.
func (ts *Transports) Expel(ctx context.Context, peer string, group uint64) error {
	return ts.RequestDemotion(ctx, peer, group)
}

// Deprecated: Use ErrNotDemoted.
var ErrNotExpelled = ErrNotDemoted

// Deprecated: Use BroadcastAlarms.
func (cs *Conns) TellAlarms(alarms uint32) { cs.BroadcastAlarms(alarms) }

// Deprecated: Use RecoveryEpochOf.
func LifeOf(term uint64) uint64 { return RecoveryEpochOf(term) }
