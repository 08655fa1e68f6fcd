package policy

import (
	"maps"
	"math"

	"github.com/warrenmq/warren/broker/queue"
)

// The maximum and default priorities of a quorum queue without x-max-priority.
const (
	quorumPriority        = 31
	quorumDefaultPriority = 4
)

// DefaultDeliveryLimit is the default delivery limit of quorum queues. Other queue types have no default limit.
const DefaultDeliveryLimit = 20

// resolves holds the rules that combine an argument (a) with a policy (b); see compatibility row K3. Keys that are not
// listed can be set only by arguments.
var resolves = map[string]rule{
	"message-ttl":             lower,
	"expires":                 lower,
	"max-length":              lower,
	"max-length-bytes":        lower,
	"consumer-timeout":        lower,
	"delivery-limit":          stricterLimit,
	"dead-letter-exchange":    first,
	"dead-letter-routing-key": first,
	"dead-letter-strategy":    first,
	"overflow":                first,
	"queue-leader-locator":    first,
	"delayed-retry-type":      second,
	"delayed-retry-min":       lower,
	"delayed-retry-max":       lower,
	TargetGroupSize:           first,
}

// TargetGroupSize is the policy key for a queue's minimum number of replicas.
const TargetGroupSize = "target-group-size"

func resolvesFor(k Kind) map[string]rule {
	switch k {
	case Stream:
		return streamResolves
	case QuorumQueue:
		return quorumResolves
	default:
		return resolves
	}
}

// quorumResolves differs from resolves in one rule: a policy's overflow overrides the argument.
var quorumResolves = func() map[string]rule {
	rules := maps.Clone(resolves)
	rules["overflow"] = second
	return rules
}()

// streamResolves holds the rules that combine a stream's argument with a policy. As in RabbitMQ, the policy wins.
var streamResolves = map[string]rule{
	"max-length-bytes":              second,
	"max-age":                       second,
	"stream-max-segment-size-bytes": second,
	"stream-filter-size-bytes":      second,
	"initial-cluster-size":          second,
	"consumer-timeout":              lower,
	"queue-leader-locator":          first,
}

// Settings computes a queue's effective settings from its arguments, policy and operator policy. The vhost and name come from base.
func Settings(base queue.Settings, args map[string]any, user, operator *Policy) queue.Settings {
	s, kind, o := base, KindOf(args), origin{args, user, operator}
	value := func(key string) sourced { return o.value(key, "x-"+key, resolves[key]) }

	s.Controls = o.controls()
	if kind == Stream {
		return streamSettings(s, o)
	}
	s.Quorum = kind == QuorumQueue
	s.MessageTTL = limit(value("message-ttl"))
	s.Expires = limit(value("expires"))
	s.MaxLength = limit(value("max-length"))
	s.MaxLengthBytes = limit(value("max-length-bytes"))
	s.ConsumerTimeout = limit(value("consumer-timeout"))
	s.DeliveryLimit = limit(deliveryLimit(value("delivery-limit"), kind))
	s.Counting = counting(o.policy(deliveryCountSemantics).value)
	s.Overflow = overflow(o.value("overflow", "x-overflow", resolvesFor(kind)["overflow"]))
	s.DeadLetterExchange, s.DeadLetters = value("dead-letter-exchange").value.(string)
	if s.DeadLetters {
		s.DeadLetterKey, s.HasDeadLetterKey = value("dead-letter-routing-key").value.(string)
		// As in RabbitMQ, drop-head disables at-least-once dead lettering. That strategy keeps a dropped message until the dead-letter
		// target confirms it, so dropping the head would free no space.
		s.DeadLettersWait = value("dead-letter-strategy").value == "at-least-once" && s.Overflow != queue.DropHead
	}
	s.Retry, s.RetryMin, s.RetryMax = retry(value("delayed-retry-type"), value("delayed-retry-min"), value("delayed-retry-max"))
	if s.Retry != queue.RetryAtOnce && s.Controls.RetryMultiplier != 0 && limit(value("delayed-retry-max")).N == 0 {
		s.RetryMax.N = max(s.RetryMin.N, defaultBackoffMax)
	}
	if n, ok := whole(args["x-max-priority"]); ok {
		s.MaxPriority = uint8(min(max(n, 0), math.MaxUint8))
	} else if s.Quorum {
		s.MaxPriority, s.DefaultPriority = quorumPriority, quorumDefaultPriority
	}
	s.GroupKey = ParseGroupKey(o.groupKey().value)
	s.SingleActive, _ = args["x-single-active-consumer"].(bool)
	return s
}

// streamSettings returns a stream's effective settings. It ignores stream-filter-size-bytes, which sizes a Bloom filter in RabbitMQ,
// because Warren filters streams without one.
func streamSettings(s queue.Settings, o origin) queue.Settings {
	value := func(key string) sourced { return o.value(key, "x-"+key, streamResolves[key]) }
	s.Stream = true
	s.MaxLengthBytes = limit(value("max-length-bytes"))
	s.SegmentBytes = limit(value("stream-max-segment-size-bytes"))
	s.ConsumerTimeout = limit(value("consumer-timeout"))
	s.MaxAge = ageLimit(value("max-age"))
	s.Local = queue.LocalLimits{MaxAge: ageLimit(o.policy(LocalMaxAge)), MaxBytes: limit(o.policy(LocalMaxBytes))}
	return s
}

// The policy keys that move a stream's older segments to the object store. They have no queue arguments.
const (
	LocalMaxAge   = "local-max-age"
	LocalMaxBytes = "local-max-length-bytes"
)

// ageLimit converts v to a Limit in milliseconds. The result is unset unless v is a valid age, such as "7D".
func ageLimit(v sourced) queue.Limit {
	text, _ := v.value.(string)
	if age, valid := Age(text); valid {
		return queue.Limit{Set: true, N: age.Milliseconds()}
	}
	return queue.Limit{}
}

// limit converts v to a Limit. The result is unset if v is negative or not a number.
func limit(v sourced) queue.Limit {
	n, ok := whole(v.value)
	if !ok || n < 0 {
		return queue.Limit{}
	}
	return queue.Limit{Set: true, N: n}
}

// deliveryLimit substitutes RabbitMQ's default if a quorum queue has no valid delivery limit.
func deliveryLimit(v sourced, k Kind) sourced {
	if _, ok := whole(v.value); ok || k != QuorumQueue {
		return v
	}
	return sourced{int64(DefaultDeliveryLimit), Default}
}

// deliveryCountSemantics is the policy key that selects how a queue counts deliveries. Its value is the RabbitMQ version to
// emulate. There is no corresponding queue argument.
const deliveryCountSemantics = "delivery-count-semantics"

// counting parses a delivery-count-semantics value. It also accepts numbers, because an unquoted 4.2 is a number in JSON and YAML.
func counting(v any) queue.Counting {
	switch v {
	case "4.2", 4.2:
		return queue.CountReturns
	case "4.3", 4.3:
		return queue.CountFailures
	default:
		return queue.CountByDefault
	}
}

// retry returns the delayed-retry type and the minimum and maximum delay. As in RabbitMQ, retries are delayed only if both the type and the
// minimum are valid.
func retry(kind, least, most sourced) (r queue.Retry, from, to queue.Limit) {
	switch kind.value {
	case "all":
		r = queue.RetryAll
	case "failed":
		r = queue.RetryFailed
	case "returned":
		r = queue.RetryReturned
	}
	if from = limit(least); r == queue.RetryAtOnce || from.N == 0 {
		return queue.RetryAtOnce, queue.Limit{}, queue.Limit{}
	}
	if to = limit(most); to.N == 0 {
		to = from
	}
	return r, from, to
}

func overflow(v sourced) queue.Overflow {
	switch v.value {
	case "reject-publish":
		return queue.RejectPublish
	case "reject-publish-dlx":
		return queue.RejectPublishDLX
	default:
		return queue.DropHead
	}
}

// Locator returns the effective x-queue-leader-locator for a new queue, or "" if it is unset.
func Locator(args map[string]any, user, operator *Policy) string {
	v, _ := origin{args, user, operator}.value("queue-leader-locator", "x-queue-leader-locator", first).value.(string)
	return v
}

// TargetSize returns the minimum replica count set by the policies, or 0 if they do not set one.
func TargetSize(user, operator *Policy) int {
	n, _ := whole(origin{user: user, operator: operator}.policy(TargetGroupSize).value)
	return int(max(n, 0))
}

// InitialSize returns the number of replicas requested for a new queue, or 0 if it is unset.
func InitialSize(args map[string]any, user, operator *Policy) int {
	size, _ := whole(args["x-quorum-initial-group-size"])
	if KindOf(args) == Stream {
		size, _ = whole(origin{args, user, operator}.value("initial-cluster-size", "x-initial-cluster-size", second).value)
	}
	return int(max(size, 0, int64(TargetSize(user, operator))))
}

// Alternate returns an exchange's effective alternate exchange. The argument takes precedence over the policy.
func Alternate(args map[string]any, user, operator *Policy) (name string, ok bool) {
	name, ok = origin{args, user, operator}.value("alternate-exchange", "alternate-exchange", first).value.(string)
	return name, ok
}
