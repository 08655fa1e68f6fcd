package messages

import (
	"cmp"
	"net/http"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
)

// The reasons for which a move fails, as the dead-letter router words them.
const (
	neverDied  = "not moved: the message was never dead-lettered"
	unroutable = "not moved: the message is not routed to any queue"
)

// preview is the dry run of an operation that has passed the checks of its request.
func (s *Browser) preview(w http.ResponseWriter, r *http.Request, q *topology.Queue, o leader.Operation, search messageSearch) (err error) {
	if q.Stream() {
		return leader.ErrStream
	}
	var result operatedJSON
	count := func(m *leader.Browsed) {
		if m.Held {
			result.Held++
		} else if reason := s.obstacle(q.VHost, o.To, m); reason != "" {
			result.Failed, result.Reason = result.Failed+1, cmp.Or(result.Reason, reason)
		} else {
			result.Done++
		}
	}
	var more uint64
	if o.Numbers == nil {
		more, err = s.find(r.Context(), q.ID, search, o.Letters, count)
	} else {
		err = s.lookUp(r.Context(), q.ID, o.Numbers, o.Letters, count)
	}
	if err != nil {
		return err
	}
	result.Next = next(more)
	return api.Reply(w, result)
}

// obstacle returns why a message cannot be moved, or "". It predicts neither an exchange's routing nor the refusal of a full queue.
func (s *Browser) obstacle(vhost string, to *leader.Destination, m *leader.Browsed) (reason string) {
	if to == nil {
		return ""
	}
	target := to.Queue
	if to.Back {
		d, died := latestDeath(&m.Message)
		if !died {
			return neverDied
		}
		target = d.Queue
	}
	s.Defs.View(func(t *topology.Topology) {
		if (target != "" && t.LiveQueue(vhost, target) == nil) || (to.Exchange != "" && t.Exchange(vhost, to.Exchange) == nil) {
			reason = unroutable
		}
	})
	return reason
}
