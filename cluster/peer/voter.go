package peer

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// AddVoter promotes a member of a group that this node leads, and appends a barrier right after.
//
// hashicorp/raft may get the member's acknowledgement of the promotion before it counts the member as a voter, and does
// not ask again. If that vote is needed because another voter is dead, nothing would commit until the next entry.
func AddVoter(r *raft.Raft, id raft.ServerID, timeout time.Duration) raft.Future {
	return added{r.AddVoter(id, raft.ServerAddress(id), 0, timeout), r.Barrier(timeout)}
}

// added is a future that completes when both of its futures have.
type added struct{ voter, next raft.Future }

func (a added) Error() error { return errors.Join(a.voter.Error(), a.next.Error()) }
