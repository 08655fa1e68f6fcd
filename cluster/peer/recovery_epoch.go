package peer

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A group that has permanently lost its majority can be recovered by force from a surviving replica (see
// cluster/group). That starts a new recovery epoch, which exported names call a life. The terms of each epoch
// are higher than those of all earlier epochs, so the term of a request identifies its epoch. Replicas in
// different epochs do not communicate, because entries in one epoch's log may have been lost in the other.

// recoveryEpochShift reserves 2^32 terms for each recovery epoch, more than its elections can ever use.
const recoveryEpochShift = 32

// FirstTerm returns the term that precedes the first election of a recovery epoch.
func FirstTerm(epoch uint64) uint64 { return epoch << recoveryEpochShift }

// LifeOf returns the recovery epoch that a term belongs to.
func LifeOf(term uint64) uint64 { return term >> recoveryEpochShift }

// Live sets the recovery epoch of the local replica.
func (t *Transport) Live(epoch uint64) { t.recoveryEpoch.Store(epoch) }

// checkRecoveryEpoch refuses a request from another recovery epoch.
func (t *Transport) checkRecoveryEpoch(term uint64) error {
	if epoch := t.recoveryEpoch.Load(); LifeOf(term) != epoch {
		return status.Errorf(codes.FailedPrecondition, "group %d: the replica on %s is in recovery epoch %d, but the request is from recovery epoch %d",
			t.group, t.all.cfg.Identity.ServerID, epoch, LifeOf(term))
	}
	return nil
}
