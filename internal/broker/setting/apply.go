package setting

import (
	"math"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/typed"
)

const (
	// The maximum and default priorities of a quorum queue without x-max-priority.
	quorumPriority        = 31
	quorumDefaultPriority = 4

	// defaultBackoffMax is the maximum retry delay in milliseconds if a multiplier is set and delayed-retry-max is not.
	defaultBackoffMax = 60 * 60 * 1000
)

// Apply writes the effective settings to s, except for the deduplication window.
func (in *Inputs) Apply(s *queue.Settings) {
	s.MaxLengthBytes = in.limit(MaxLengthBytes)
	s.ConsumerTimeout = in.limit(ConsumerTimeout)
	s.Controls.ConsumerTimeoutMax = in.limit(ConsumerTimeoutMax)
	if in.Type == Stream {
		s.Stream = true
		s.SegmentBytes = in.limit(SegmentSize)
		s.MaxAge = in.limit(MaxAge)
		s.Local = queue.LocalLimits{MaxAge: in.limit(LocalMaxAge), MaxBytes: in.limit(LocalMaxBytes)}
		return
	}
	s.Quorum = in.Type == Quorum
	s.MessageTTL = in.limit(MessageTTL)
	s.Expires = in.limit(Expires)
	s.MaxLength = in.limit(MaxLength)
	s.Overflow = in.overflow()
	s.DeliveryLimit = in.limit(DeliveryLimit)
	s.Counting = in.counting()
	s.DeadLetterExchange, s.DeadLetters = in.value(DeadLetterExchange).(string)
	s.DeadLetterKey, s.HasDeadLetterKey = in.value(DeadLetterKey).(string)
	s.DeadLettersWait = in.value(DeadLetterStrategy) == "at-least-once"
	s.Controls.DeliveryRate, _ = fractional(in.value(DeliveryRate))
	s.SingleActive = in.value(SingleActive) == true
	key, _ := in.value(GroupKey).(string)
	s.GroupKey = queue.GroupKey(key)
	if n, ok := Whole(in.value(MaxPriority)); ok {
		s.MaxPriority = uint8(min(n, math.MaxUint8))
	} else if s.Quorum {
		s.MaxPriority, s.DefaultPriority = quorumPriority, quorumDefaultPriority
	}
	in.applyRetries(s)
	key, _ = in.value(FairKey).(string)
	s.FairKey, s.MaxUnacked, s.UniqueJobs = queue.GroupKey(key), uint32(in.limit(MaxUnacked).N), in.uniqueJobs()
	s.WhileWaiting = in.value(DeduplicationScope) == "waiting"
}

func (in *Inputs) uniqueJobs() bool { return IsJobScope(in.value(DeduplicationScope)) }

// IsJobScope reports whether a value of DeduplicationScope turns on unique jobs.
func IsJobScope(v any) bool {
	name, _ := typed.Name(v)
	return name == "queued" || name == "waiting"
}

// LevelOf returns the cluster level that the setting needs with the value v.
func (s *Setting) LevelOf(v any) uint64 {
	if name, _ := typed.Name(v); s == DeduplicationScope && name == "waiting" {
		return level.Seventh
	}
	return s.Level
}

func (in *Inputs) applyRetries(s *queue.Settings) {
	// Every release stores these two even if retries are not delayed.
	s.Controls.RetryMultiplier, _ = fractional(in.Select(RetryMultiplier).Effective())
	s.Controls.RetryJitter, _ = fractional(in.Select(RetryJitter).Effective())
	switch in.value(RetryType) {
	case "all":
		s.Retry = queue.RetryAll
	case "failed":
		s.Retry = queue.RetryFailed
	case "returned":
		s.Retry = queue.RetryReturned
	default:
		s.Retry, s.RetryMin, s.RetryMax = queue.RetryAtOnce, queue.Limit{}, queue.Limit{}
		return
	}
	s.RetryMin, s.RetryMax = in.limit(RetryMin), in.limit(RetryMax)
	if s.RetryMax.N == 0 {
		s.RetryMax = s.RetryMin
		if s.Controls.RetryMultiplier != 0 {
			s.RetryMax.N = max(s.RetryMin.N, defaultBackoffMax)
		}
	}
}

// Deduplication returns a queue's own deduplication window, which is zero if deduplication is off.
func (in *Inputs) Deduplication() queue.Deduplication {
	if in.value(Deduplicate) != true {
		return queue.Deduplication{}
	}
	d := in.Window()
	if in.uniqueJobs() { // only the header has an effect
		d.TTL, d.Size = queue.DefaultDeduplicationTTL, queue.DefaultDeduplicationSize
	}
	return d
}

// Window returns the deduplication window that a queue or an exchange has if deduplication is on.
func (in *Inputs) Window() queue.Deduplication {
	d := queue.Deduplication{TTL: queue.DefaultDeduplicationTTL, Size: queue.DefaultDeduplicationSize}
	if n, ok := Whole(in.Select(CacheTTL).Effective()); ok {
		d.TTL = uint32(n)
	}
	if n, ok := Whole(in.Select(CacheSize).Effective()); ok {
		d.Size = uint32(n)
	}
	if name, _ := in.Select(DeduplicationHeader).Effective().(string); name != queue.DeduplicationHeader {
		d.Header = name
	}
	return d
}

func (in *Inputs) value(s *Setting) any { return in.Resolve(s).Effective() }

// limit returns an Integer, or an Age in milliseconds. A negative value means no limit.
func (in *Inputs) limit(s *Setting) queue.Limit {
	if n, ok := s.Values.amount(in.value(s)); ok && n >= 0 {
		return queue.Limit{Set: true, N: n}
	}
	return queue.Limit{}
}

func (in *Inputs) overflow() queue.Overflow {
	switch in.value(Overflow) {
	case "reject-publish":
		return queue.RejectPublish
	case "reject-publish-dlx":
		return queue.RejectPublishDLX
	}
	return queue.DropHead
}

func (in *Inputs) counting() queue.Counting {
	switch in.value(Counting) {
	case "4.2", 4.2:
		return queue.CountReturns
	case "4.3", 4.3:
		return queue.CountFailures
	}
	return queue.CountByDefault
}
