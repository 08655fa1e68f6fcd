package setting

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// Only the first error of a declaration is reported, so the order of checks is released behavior. These lists record it. They are closed:
// a new setting belongs in none of them.
var (
	// ValidationOrder lists the arguments that Warren shares with RabbitMQ, in the order in which RabbitMQ validates them.
	ValidationOrder = []*Setting{
		Expires, MessageTTL, DeadLetterExchange, DeadLetterKey, DeadLetterStrategy, MaxLength, MaxLengthBytes, memoryLength, memoryBytes,
		MaxPriority, Overflow, QueueMode, QueueVersion, SingleActive, ConsumerTimeout, disconnectedTimeout, QueueType, InitialGroupSize,
		MaxAge, SegmentSize, FilterSize, InitialClusterSize, Locator, masterLocator, placementTag, DeliveryLimit, RetryType, RetryMin, RetryMax,
	}

	// comparisonOrder lists the arguments that RabbitMQ 4.2 defines for each queue type, and compares on redeclaration.
	comparisonOrder = map[Types][]*Setting{
		Classic: {
			Expires, MessageTTL, DeadLetterExchange, DeadLetterKey, MaxLength, MaxLengthBytes, MaxPriority, Overflow, QueueMode, QueueVersion,
			SingleActive, QueueType, masterLocator, Locator,
		},
		Quorum: {
			DeadLetterExchange, DeadLetterKey, DeadLetterStrategy, Expires, MaxLength, MaxLengthBytes, memoryLength, memoryBytes, Overflow,
			SingleActive, QueueType, InitialGroupSize, DeliveryLimit, MessageTTL, Locator,
		},
		Stream: {MaxLengthBytes, QueueType, MaxAge, SegmentSize, InitialClusterSize, Locator},
	}

	// Level1Order has the arguments of ValidationOrder, in the order in which level 1 compares them.
	Level1Order = slices.Concat(comparisonOrder[Classic], []*Setting{
		DeadLetterStrategy, memoryLength, memoryBytes, InitialGroupSize, placementTag, DeliveryLimit, disconnectedTimeout, ConsumerTimeout,
		RetryType, RetryMin, RetryMax, MaxAge, SegmentSize, FilterSize, InitialClusterSize,
	})

	// RelaxedOrder lists the arguments that are compared if a quorum queue may be redeclared as classic.
	RelaxedOrder = []*Setting{DeadLetterExchange, DeadLetterKey, Expires, MaxLength, MaxLengthBytes, SingleActive, MessageTTL}

	// DeduplicationOrder lists the deduplication arguments of level 3.
	DeduplicationOrder = []*Setting{Deduplicate, CacheTTL, CacheSize, DeduplicationHeader, cachePersistence}

	// Controls lists the arguments of level 4.
	Controls = []*Setting{DeliveryRate, RetryMultiplier, RetryJitter, ConsumerTimeoutMax}
)

func (s *Setting) definedFor(t Types) bool { return slices.Contains(comparisonOrder[t], s) }

// TypedInRabbitMQ reports whether RabbitMQ 4.2 defines the argument for a queue type. It accepts any other argument on every type, with
// any value.
func (s *Setting) TypedInRabbitMQ() bool {
	return s.definedFor(Classic) || s.definedFor(Quorum) || s.definedFor(Stream)
}

// RefusedOn reports whether the state machine refuses an argument of ValidationOrder on a queue type, at the given level.
func (s *Setting) RefusedOn(t Types, at uint64) bool {
	if at < level.Second {
		return s.Queues&t == 0 || (s == ConsumerTimeout && t == Stream)
	}
	return s.Queues&t == 0 && s.TypedInRabbitMQ()
}

// OfStreamProtocol returns the setting that a stream protocol client sets with this key, or nil.
func OfStreamProtocol(key string) *Setting {
	if s := OfPolicyKey(key); s != nil && (s.definedFor(Stream) || s == FilterSize) {
		return s
	}
	return nil
}

// Compared lists RabbitMQ's arguments that must match when a queue is redeclared at the given level. Unlike RabbitMQ, Warren allows quorum
// queue arguments on classic queues and vice versa. An argument of the other type is compared only if the queue was created with it.
func Compared(stored map[string]any, at uint64) []*Setting {
	t := TypeOf(stored)
	has := func(s *Setting) bool {
		_, ok := stored[s.argument]
		return ok
	}
	if at < level.Second {
		return slices.DeleteFunc(slices.Clone(Level1Order), func(s *Setting) bool { return !has(s) && s.optionalAtLevel1(t) })
	}
	list := slices.Clip(comparisonOrder[t])
	for _, other := range [...]Types{Classic, Quorum} {
		for _, s := range comparisonOrder[other] {
			if has(s) && !slices.Contains(list, s) {
				list = append(list, s)
			}
		}
	}
	return list
}

func (s *Setting) optionalAtLevel1(t Types) bool {
	if t == Stream || s.definedFor(t) {
		return false
	}
	return t == Classic || s.definedFor(Classic) || s.Queues == Stream
}
