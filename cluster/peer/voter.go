package peer

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// AddVoter promotes a member of a group that this node leads, and appends a barrier right after.
//
// hashicorp/raft ignores the member's acknowledgement of the promotion if it arrives before the member counts as a voter. If
// another voter is dead, the quorum may need that acknowledgement, and nothing would commit until the next entry. The barrier
// provides that entry.
func AddVoter(r *raft.Raft, id raft.ServerID, timeout time.Duration) raft.Future {
	return added{r.AddVoter(id, raft.ServerAddress(id), 0, timeout), r.Barrier(timeout)}
}

// added is a future that completes when both the promotion and the barrier have completed.
type added struct{ voter, next raft.Future }

func (a added) Error() error { return errors.Join(a.voter.Error(), a.next.Error()) }
