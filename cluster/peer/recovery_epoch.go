package peer

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// If a group permanently loses its majority, it can be recovered by force from a surviving replica (see cluster/group). The recovery starts
// a new recovery epoch, called a "life" in exported names. Each epoch uses a higher range of Raft terms, so a request's term identifies its
// epoch. Replicas in different epochs do not communicate, because the recovery may have lost entries of the earlier epoch.

// recoveryEpochShift reserves 2^32 terms for each recovery epoch. Elections cannot exhaust that range.
const recoveryEpochShift = 32

// FirstTerm returns the initial term of a recovery epoch, before any election.
func FirstTerm(epoch uint64) uint64 { return epoch << recoveryEpochShift }

// RecoveryEpochOf returns the recovery epoch that a term belongs to.
func RecoveryEpochOf(term uint64) uint64 { return term >> recoveryEpochShift }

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
