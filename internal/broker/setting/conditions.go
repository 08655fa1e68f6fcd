package setting

import "github.com/warrenmq/warren/broker/queue"

// Condition is something that a setting needs in order to have an effect. Its text completes "Needs " on the reference page.
type Condition string

// The conditions.
const (
	DeadLettering     Condition = "dead-letter-exchange"
	SafeDeadLettering Condition = "dead-letter-exchange, and an overflow other than drop-head"
	Retries           Condition = "both delayed-retry-type and delayed-retry-min"
	Deduplicating     Condition = "message-deduplication"
	Windowed          Condition = "message-deduplication, with the deduplication-scope window"
	Ungrouped         Condition = "a queue without group-key"
	Replication       Condition = "a replicated queue"
	Shared            Condition = "a queue that is neither exclusive nor internal"
)

// unmet returns why the condition of a setting with the value v does not hold, or "".
func (in *Inputs) unmet(s *Setting, v any) string {
	switch s.Needs {
	case DeadLettering, SafeDeadLettering:
		if in.value(DeadLetterExchange) == nil {
			return "the queue has no dead-letter-exchange"
		}
		// This strategy keeps a dropped message until its target confirms it, so dropping the head would free no space. RabbitMQ agrees.
		if s.Needs == SafeDeadLettering && v == "at-least-once" && in.overflow() == queue.DropHead {
			return "the queue's overflow is drop-head, which turns at-least-once off; set overflow to reject-publish"
		}
	case Retries:
		return in.retriesOff(s)
	case Deduplicating, Windowed:
		if in.value(Deduplicate) != true {
			return "message-deduplication is not turned on"
		}
		if s.Needs == Windowed && in.uniqueJobs() {
			return "deduplication-scope is queued or waiting, so an ID is taken only while its message is in the queue"
		}
	case Ungrouped:
		if in.value(GroupKey) != nil {
			return "the queue has a group-key, and message groups choose the next message themselves"
		}
	case Shared:
		if in.Private {
			return "exclusive and internal queues are never federated"
		}
	case Replication:
		if in.Transient {
			return "the queue is transient, so it has no replicas"
		}
	}
	return ""
}

// retriesOff returns why retries are not delayed, or "". A setting that turns the delay off explicitly has its intended effect.
func (in *Inputs) retriesOff(s *Setting) string {
	kind := in.Select(RetryType).Effective()
	least, hasLeast := Whole(in.Select(RetryMin).Effective())
	switch {
	case s == RetryType && kind == "disabled", s == RetryMin && least == 0:
		return ""
	case kind == nil:
		return "delayed-retry-type is missing; set it to all, failed or returned"
	case kind == "disabled":
		return "delayed-retry-type is disabled"
	case !hasLeast:
		return "delayed-retry-min is missing; set it to the first delay in milliseconds"
	case least == 0:
		return "delayed-retry-min is 0"
	}
	return ""
}
