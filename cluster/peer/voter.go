package peer

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// AddVoter promotes a member to voter and immediately appends a barrier. This node must lead the group.
//
// The barrier keeps the promotion from stalling. hashicorp/raft ignores the member's acknowledgement of the promotion if it does not count
// the member as a voter yet. If another voter is dead, the promotion then cannot commit until the member acknowledges a later entry.
func AddVoter(r *raft.Raft, id raft.ServerID, timeout time.Duration) raft.Future {
	return added{r.AddVoter(id, raft.ServerAddress(id), 0, timeout), r.Barrier(timeout)}
}

// added is a future that completes when both the promotion and the barrier have completed.
type added struct{ voter, next raft.Future }

func (a added) Error() error { return errors.Join(a.voter.Error(), a.next.Error()) }
