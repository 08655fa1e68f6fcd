package streamtrack

import (
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

func restoring(q *queue.Queue) bool {
	p := q.RestoreProgress()
	return p.Backup != 0 && !p.Complete
}

// loading reports whether a restore or a copy has yet to load a stream's newest messages, stored offsets and publishing IDs.
func loading(q *queue.Queue) bool { return restoring(q) || q.Copying() }

// checkLoaded fails if the response to a request could be wrong until a restore or a copy ends. A declaration must wait too, because the
// stream would keep the declared publisher's ID in place of the loaded one.
func (t *offsetTable) checkLoaded(r *pb.TrackingRequest) (err error) {
	var incomplete func(*queue.Queue) bool
	switch r.Request.(type) {
	case *pb.TrackingRequest_Offset, *pb.TrackingRequest_Sequence, *pb.TrackingRequest_Declare:
		incomplete = loading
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
