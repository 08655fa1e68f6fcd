package messages

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// The reasons for which a move fails, as the dead-letter router words them.
const (
	neverDied  = "not moved: the message was never dead-lettered"
	noSource   = "not moved: the queue that dead-lettered the message no longer exists"
	unroutable = "not moved: the message is not routed to any queue"
)

// preview is the dry run of an operation that has passed the checks of its request.
func (s *Browser) preview(w http.ResponseWriter, r *http.Request, q *topology.Queue, o leader.Operation, search messageSearch) error {
	if q.Stream() {
		return leader.ErrStream
	}
	var result operatedJSON
	count := func(m *leader.Browsed) {
		if m.Held {
			result.Held++
		} else if reason, warning := s.obstacle(q.VHost, o.To, m); reason != "" {
			result.Failed, result.Reason = result.Failed+1, cmp.Or(result.Reason, reason)
		} else {
			result.Done, result.Warning = result.Done+1, cmp.Or(result.Warning, warning)
		}
	}
	if err := s.visit(r, q, o, search, &result, count); err != nil {
		return err
	}
	return api.Reply(w, result)
}

// obstacle returns why a message cannot be moved, or "". It predicts neither an exchange's routing nor the refusal of a full queue. The
// warning is that of limitWarning.
func (s *Browser) obstacle(vhost string, to *leader.Destination, m *leader.Browsed) (reason, warning string) {
	if to == nil {
		return "", ""
	}
	target, missing := to.Queue, unroutable
	if to.Back {
		d, died := s.latestDeath(&m.Message)
		if !died {
			return neverDied, ""
		}
		if to.OriginalAddress && !d.HasAddress {
			return "not moved: " + xdeath.NoAddress, ""
		}
		target, missing = d.Queue, noSource
	}
	s.Defs.View(func(t *topology.Topology) {
		if q := t.LiveQueue(vhost, target); q != nil {
			warning = limitWarning(target, new(t.Settings(q)))
		} else if target != "" || (to.Exchange != "" && t.Exchange(vhost, to.Exchange) == nil) {
			reason = missing
		}
	})
	return reason, warning
}

// limitWarning says how a queue's limits remove messages after it has confirmed them, or returns "".
func limitWarning(name string, s *queue.Settings) string {
	var cases []string
	if s.MaxLength.Set && s.Overflow == queue.DropHead {
		cases = append(cases, fmt.Sprintf("its oldest messages when it has more than %d", s.MaxLength.N))
	}
	if s.MaxLengthBytes.Set && s.Overflow == queue.DropHead {
		cases = append(cases, fmt.Sprintf("its oldest messages when it has more than %d bytes", s.MaxLengthBytes.N))
	}
	if (s.MaxLength.Set || s.MaxLengthBytes.Set) && s.Overflow == queue.RejectPublishDLX && s.DeadLetters {
		cases = append(cases, "new messages when it is full")
	}
	if s.MessageTTL.Set {
		cases = append(cases, fmt.Sprintf("messages that wait for %d ms", s.MessageTTL.N))
	}
	switch what := strings.Join(cases, ", and "); {
	case what == "" || s.Stream:
		return ""
	case s.DeadLetters:
		return fmt.Sprintf("The queue %q dead-letters %s.", name, what)
	default:
		return fmt.Sprintf("The queue %q discards %s. Those messages are lost, so check that it has room and consumers.", name, what)
	}
}
