package streamtrack

import (
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

// copyQuietTime is how long after its last step a copy counts as running. A copy has no final step, because its source can keep growing.
const copyQuietTime = 2 * time.Second

func restoring(q *queue.Queue) bool {
	p := q.RestoreProgress()
	return p.Backup != 0 && !p.Complete
}

// loading reports whether a restore or a copy has yet to load a stream's newest messages, stored offsets and publishing IDs.
func loading(q *queue.Queue, clock leader.TimeSource) bool {
	at := q.CopiedAt()
	return restoring(q) || (at != 0 && clock.Now().Sub(time.Unix(0, at)).Abs() < copyQuietTime)
}

// checkLoaded fails if the response to a request could be wrong until a restore or a copy ends. A declaration must wait too, because the
// stream would keep the declared publisher's ID in place of the loaded one.
func (t *offsetTable) checkLoaded(r *pb.TrackingRequest) (err error) {
	var incomplete func(*queue.Queue) bool
	switch r.Request.(type) {
	case *pb.TrackingRequest_Offset, *pb.TrackingRequest_Sequence, *pb.TrackingRequest_Declare:
		incomplete = func(q *queue.Queue) bool { return loading(q, t.clock) }
	case *pb.TrackingRequest_List: // each step of a copy leaves a state that the source has had, which is right for a listing
		incomplete = restoring
	default:
		return nil
	}
	t.log.Locked(func(s *queue.State) {
		if q := s.Queue(queue.ID(r.Queue)); q != nil && incomplete(q) {
			err = leader.ErrStreamLoading
		}
	})
	return err
}
