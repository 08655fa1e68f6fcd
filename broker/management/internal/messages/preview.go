package messages

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
)

// The reasons for which a move fails, as the dead-letter router words them.
const (
	neverDied  = "not moved: the message was never dead-lettered"
	noSource   = "not moved: the queue that dead-lettered the message no longer exists"
	unroutable = "not moved: the message is not routed to any queue"
)

// choose returns the numbers of the selected messages that the leader is to handle, and counts the others in result. It fails the replays
// that cannot succeed, because the leader reports only one reason.
func (s *Browser) choose(r *http.Request, q *topology.Queue, o leader.Operation, search messageSearch, result *operatedJSON) ([]uint64, error) {
	dry, replay := dryrun.Active(r.Context()), o.To != nil && o.To.Back
	restricted := replay && checkDefaultWrite(r, q.VHost) != nil
	numbers := []uint64{} // only those that were checked, because a message can arrive after its number was looked up
	err := s.visit(r, q, o, search, result, func(m *leader.Browsed) {
		switch reason, warning := s.obstacle(q.VHost, o.To, m); {
		case m.Held && (dry || search.through > 0 || o.Numbers != nil): // the selection is a fixed set, so the result accounts for all of it
			result.Held++
		case m.Held:
		// A list can omit an x-death that the leader reads. Its destination is then unchecked, so it needs the permission for all queues.
		case reason != "" && (dry || restricted || (replay && reason != neverDied)):
			result.addFailures(1, reason)
		default:
			if numbers = append(numbers, m.Number); dry {
				result.Done, result.Warning = result.Done+1, cmp.Or(result.Warning, warning)
			}
		}
	})
	return numbers, err
}

// addFailures counts failed messages, and lists each reason once.
func (j *operatedJSON) addFailures(n uint64, reason string) {
	if j.Failed += n; !strings.Contains(j.Reason, reason) {
		j.Reason = strings.TrimPrefix(j.Reason+"; "+reason, "; ")
	}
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
