package peer

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A group that has lost its majority for good may be begun again from what is left (cluster/group, life.go).
// That is another life of it. The terms of each life lie above those of all before, so every request says of
// which one it is; replicas of different lives do not speak to each other, for what the logs of the one hold
// may have been lost in the other.

// lifeShift leaves a life more terms than there can be elections.
const lifeShift = 32

// FirstTerm is the term before the first election of a life.
func FirstTerm(life uint64) uint64 { return life << lifeShift }

// LifeOf is the life that a term is in.
func LifeOf(term uint64) uint64 { return term >> lifeShift }

// Live says of which life the replica here is.
func (t *Transport) Live(life uint64) { t.lives.Store(life) }

// lived refuses a request of another life.
func (t *Transport) lived(term uint64) error {
	if life := t.lives.Load(); LifeOf(term) != life {
		return status.Errorf(codes.FailedPrecondition, "group %d: the replica on %s is in recovery epoch %d, but the request is from recovery epoch %d",
			t.group, t.all.cfg.Identity.ServerID, life, LifeOf(term))
	}
	return nil
}
