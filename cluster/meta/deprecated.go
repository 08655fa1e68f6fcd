package meta

import "context"

// Deprecated: Use TransferLeadership.
func (m *Meta) HandOver() error { return m.TransferLeadership() }

// Deprecated: Use RecoveryPlan.
type Remains = RecoveryPlan

// Deprecated: Use ForceRecovery.
func (m *Meta) Renew(ctx context.Context, group uint64) (RecoveryPlan, error) {
	return m.ForceRecovery(ctx, group)
}

// Deprecated: Use WakeHousekeeping.
func (m *Meta) Look() { m.WakeHousekeeping() }

// Deprecated: Use ErrCannotLeave.
var ErrStays = ErrCannotLeave

// Deprecated: Use ErrLeaveUnconfirmed.
var ErrParting = ErrLeaveUnconfirmed
