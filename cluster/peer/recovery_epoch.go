package peer

import (
	"context"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/lineage"
)

// If a group permanently loses its majority, it can be recovered by force from a surviving replica (see cluster/group). The recovery starts
// a new recovery epoch, called a "life" in exported names. Each epoch uses a higher range of Raft terms, so a request's term identifies its
// epoch. Replicas in different epochs do not communicate, because the recovery may have lost entries of the earlier epoch.

// FirstTerm returns the initial term of a recovery epoch, before any election.
func FirstTerm(epoch uint64) uint64 { return epoch << lineage.RecoveryEpochShift }

// RecoveryEpochOf returns the recovery epoch that a term belongs to.
func RecoveryEpochOf(term uint64) uint64 { return term >> lineage.RecoveryEpochShift }

// Live sets the recovery epoch of the local replica.
func (t *Transport) Live(epoch uint64) { t.recoveryEpoch.Store(epoch) }

// checkRecoveryEpoch refuses a request from another recovery epoch.
func (t *Transport) checkRecoveryEpoch(term uint64) error {
	if epoch := t.recoveryEpoch.Load(); RecoveryEpochOf(term) != epoch {
		return status.Errorf(codes.FailedPrecondition, "group %d: the replica on %s is in recovery epoch %d, but the request is from recovery epoch %d",
			t.group, t.all.cfg.Identity.ServerID, epoch, RecoveryEpochOf(term))
	}
	return nil
}

// keyRecoveryStamp is the metadata key for the caller's recovery stamp. Heartbeats share one stream, so they have a field instead.
const keyRecoveryStamp = "warren-recovery-stamp"

// SetRecoveryStamp sets the stamp of the local replica's recovery epoch, before Raft starts. The stamp tells two forced recoveries apart
// that have the same epoch, because the meta group went back in time between them. It is 0 if the replica has none.
func (t *Transport) SetRecoveryStamp(stamp uint64) { t.recoveryStamp.Store(stamp) }

// withRecoveryStamp adds the local replica's stamp to an outgoing call.
func (t *Transport) withRecoveryStamp(ctx context.Context) context.Context {
	if stamp := t.recoveryStamp.Load(); stamp != 0 {
		return metadata.AppendToOutgoingContext(ctx, keyRecoveryStamp, strconv.FormatUint(stamp, 10))
	}
	return ctx
}

// isOtherRecovery reports whether a peer's stamp proves that its replica comes from another forced recovery. A missing stamp proves
// nothing, because a replica loses the stamp together with its hard state.
func (t *Transport) isOtherRecovery(stamp uint64) bool {
	own := t.recoveryStamp.Load()
	return own != 0 && stamp != 0 && stamp != own
}

// findForCaller is like find, but refuses a caller whose replica comes from another forced recovery.
func (ts *Transports) findForCaller(ctx context.Context, group uint64) (*Transport, error) {
	t, err := ts.find(group)
	if err != nil || t.recoveryStamp.Load() == 0 {
		return t, err
	}
	for _, text := range metadata.ValueFromIncomingContext(ctx, keyRecoveryStamp) {
		if stamp, err := strconv.ParseUint(text, 10, 64); err != nil || t.isOtherRecovery(stamp) {
			return nil, status.Errorf(codes.FailedPrecondition, "group %d: the replica on %s has recovery stamp %d, but the request has recovery stamp %s",
				group, ts.cfg.Identity.ServerID, t.recoveryStamp.Load(), text)
		}
	}
	return t, nil
}
