package setting

import (
	"fmt"
	"math"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// A node reports the first invalid argument in the order of these definitions, so add new ones after the released ones of their group.

// DefaultDeliveryLimit is the default delivery limit of quorum queues.
const DefaultDeliveryLimit = 20

// Limits.
var (
	MessageTTL = define(Setting{
		Key: "message-ttl", Description: "How long a message may wait before it expires",
		Values: integers(0, tenYears, "a whole number of milliseconds from 0 to 315360000000 (10 years)"),
		In:     anywhere, Queues: queues, Precedence: Lowest, Merge: Lowest,
		Removes: Waiting, Limit: func(s *queue.Settings) *queue.Limit { return &s.MessageTTL },
		Argument: Argument{Check: AsRabbitMQ, Fault: "value_too_large", RefusesText: true},
		Policy:   Policy{Values: atLeast(0), Noun: "message TTL", SkippedBy: Stream},
	})
	Expires = define(Setting{
		Key: "expires", Description: "How long the queue may be unused before it is deleted",
		Values: integers(1, tenYears, "a whole number of milliseconds from 1 to 315360000000 (10 years)"),
		In:     anywhere, Queues: queues, Precedence: Lowest, Merge: Lowest,
		Removes: Waiting, Limit: func(s *queue.Settings) *queue.Limit { return &s.Expires },
		Argument: Argument{Check: AsRabbitMQ, Fault: "value_too_large"},
		Policy:   Policy{Values: atLeast(1), Noun: "queue expiry", SkippedBy: Stream},
	})
	MaxLength = define(Setting{
		Key: "max-length", Description: "The maximum number of ready messages",
		Values: messageCount(), In: anywhere, Queues: queues, Precedence: Lowest, Merge: Lowest,
		Removes: Waiting, Limit: func(s *queue.Settings) *queue.Limit { return &s.MaxLength },
		Argument: Argument{Check: AsRabbitMQ, RefusesText: true},
		Policy:   Policy{Noun: "maximum length", SkippedBy: Stream},
	})
	MaxLengthBytes = define(Setting{
		Key: "max-length-bytes", Description: "The maximum size of the ready messages' bodies, or of a stream",
		Values: byteCount(unbounded), In: anywhere, Queues: allTypes, Precedence: Lowest, PolicyWinsOn: Stream, Merge: Lowest,
		Removes: Waiting, Limit: func(s *queue.Settings) *queue.Limit { return &s.MaxLengthBytes },
		Argument: Argument{Check: AsRabbitMQ},
		Policy:   Policy{Noun: "maximum length in bytes"},
	})
	Overflow = define(Setting{
		Key: "overflow", Description: "What a full queue does with a publish. The default, drop-head, removes the oldest message",
		Values: keywords("drop-head", "reject-publish", "reject-publish-dlx"),
		In:     anywhere, Queues: queues, Precedence: ArgumentWins, PolicyWinsOn: Quorum, Removes: Waiting,
		Default: "drop-head", Refines: []*Setting{MaxLength, MaxLengthBytes},
		Argument: Argument{Check: AsRabbitMQ, Fault: "invalid_overflow"},
		Policy:   Policy{Noun: "overflow value", SkippedBy: Stream},
	})
)

// Dead-lettering.
var (
	DeadLetterExchange = define(Setting{
		Key: "dead-letter-exchange", Description: "The exchange for messages that are rejected, expire or exceed a limit",
		Values: Values{Type: Target, Text: "an exchange name"}, In: InArgument | InPolicy, Queues: queues, Precedence: ArgumentWins,
		Argument: Argument{Check: AsRabbitMQ},
		Policy:   Policy{Noun: "dead letter exchange name", SkippedBy: Stream},
	})
	DeadLetterKey = define(Setting{
		Key: "dead-letter-routing-key", Description: "Replaces the routing key of dead-lettered messages",
		Values: Values{Type: Target, Text: "a routing key"}, In: InArgument | InPolicy, Queues: queues, Precedence: ArgumentWins,
		Needs:    DeadLettering,
		Argument: Argument{Check: AsRabbitMQ},
		Policy:   Policy{Noun: "dead letter routing key", SkippedBy: Stream},
	})
	DeadLetterStrategy = define(Setting{
		Key: "dead-letter-strategy", Description: "With at-least-once, an unroutable dead-lettered message is kept until it has a route",
		Values: keywords("at-most-once", "at-least-once"), In: InArgument | InPolicy, Queues: queues, Precedence: ArgumentWins,
		Needs: SafeDeadLettering, Removes: Unroutable,
		Argument: Argument{Check: AsRabbitMQ, Fault: "invalid_dlx_strategy"},
		Policy:   Policy{Noun: "dead letter strategy", SkippedBy: Classic | Stream},
	})
)

// Deliveries and retries.
var (
	DeliveryLimit = define(Setting{
		Key: "delivery-limit", Description: "How many failed deliveries a message may have",
		Values: integers(math.MinInt64, unbounded, "a whole number, or -1 for no limit"), QuorumDefault: int64(DefaultDeliveryLimit),
		In: anywhere, Queues: queues, Precedence: Lowest, Merge: Lowest,
		Removes: Requeued, Limit: func(s *queue.Settings) *queue.Limit { return &s.DeliveryLimit },
		Policy: Policy{Values: atLeast(-unbounded), Noun: "delivery limit", SkippedBy: Classic | Stream},
	})
	Counting = define(Setting{
		Key: "delivery-count-semantics", Description: "The RabbitMQ version whose rules decide which requeues count as failed deliveries",
		Values: keywords("4.2", "4.3").lenient(), In: inPolicies, Queues: queues, Level: level.Second, Removes: Requeued,
		Policy: Policy{Noun: `delivery-count-semantics value. Must be one of: "4.2", "4.3"`},
	})
	RetryType = define(Setting{
		Key: "delayed-retry-type", Description: "Which requeued messages wait before their next delivery",
		Values: keywords("all", "failed", "returned", "disabled"), In: anywhere, Queues: queues, Needs: Retries,
		Policy: Policy{Noun: "delayed retry type. Must be one of: all, failed, returned, disabled"},
	})
	RetryMin = define(Setting{
		Key: "delayed-retry-min", Description: "The first retry delay. Later delays are this value times the number of failures",
		Values: milliseconds(), In: anywhere, Queues: queues, Needs: Retries, Precedence: Lowest, Merge: Highest,
		Policy: Policy{Values: atLeast(1), Noun: "delayed retry minimum delay. Must be a positive integer"},
	})
	RetryMax = define(Setting{
		Key: "delayed-retry-max", Description: "The longest retry delay. Without it, the delay is constant, or grows to 1 hour with a multiplier",
		Values: milliseconds(), In: anywhere, Queues: queues, Needs: Retries, Precedence: Lowest, Merge: Lowest,
		Policy: Policy{Values: atLeast(1), Noun: "delayed retry maximum delay. Must be a positive integer"},
	})
	ConsumerTimeout = define(Setting{
		Key: "consumer-timeout", Description: "How long a delivery may stay unacknowledged",
		Values: milliseconds(), In: InArgument | InPolicy, Queues: allTypes, Precedence: Lowest,
		Argument: Argument{Check: AsRabbitMQ},
		Policy:   Policy{Noun: "consumer timeout"},
	})
	TimeoutAction = define(Setting{
		Key: "consumer-timeout-action", Description: "Whether a consumer timeout cancels the consumer or closes its channel",
		Values: keywords("cancel", "close"), In: InArgument | InPolicy, Queues: allTypes, Level: level.Sixth, Precedence: ArgumentWins,
		Argument: Argument{NodeLocal: true},
		Policy:   Policy{Noun: "consumer-timeout-action value. Must be one of: cancel, close"},
	})
	DeliveryRate = define(Setting{
		Key: "max-delivery-rate", Description: "Limits the deliveries to all consumers together",
		Values: numbers(0.0001, 1e9, "a number of messages per second from 0.0001 to 1000000000"),
		In:     anywhere, Queues: queues, Level: level.Fourth, Precedence: Lowest, Merge: Lowest,
		Argument: Argument{Dormant: true},
	})
	RetryMultiplier = define(Setting{
		Key: "delayed-retry-multiplier", Description: "Multiplies each retry delay by this factor, for exponential backoff",
		Values: numbers(1, 1000, "a number from 1 to 1000"), In: anywhere, Queues: queues, Level: level.Fourth, Needs: Retries,
		Argument: Argument{Dormant: true},
	})
	RetryJitter = define(Setting{
		Key: "delayed-retry-jitter", Description: "Shortens each retry delay by a random part of up to this fraction",
		Values: numbers(0, 1, "a number from 0 to 1"), In: anywhere, Queues: queues, Level: level.Fourth, Needs: Retries,
		Argument: Argument{Dormant: true},
	})
	ConsumerTimeoutMax = define(Setting{
		Key: "consumer-timeout-max", Description: "The longest time that a delivery may take if its consumer extends the timeout",
		Values: integers(1, tenYears, "a whole number of milliseconds from 1 to 315360000000 (10 years)"),
		In:     anywhere, Queues: allTypes, Level: level.Fourth, Precedence: Lowest, Merge: Lowest,
		Argument: Argument{Dormant: true},
	})
	MaxPriority = define(Setting{
		Key: "max-priority", Description: "The highest message priority. The default is 31 for quorum queues, and otherwise 0",
		Values: integers(0, math.MaxUint8, "a whole number from 0 to 255"), In: InArgument, Queues: queues,
		Argument: Argument{Check: AsRabbitMQ, Fault: "max_value_exceeded", Fixed: true},
	})
	SingleActive = define(Setting{
		Key: "single-active-consumer", Description: "Delivers to one consumer at a time",
		Values: booleans(), In: InArgument, Queues: queues,
		Argument: Argument{Check: AsRabbitMQ, Fixed: true},
	})
	GroupKey = define(Setting{
		Key: "group-key", Description: "Turns on message groups, and names the part of a message that identifies its group",
		Values: Values{Type: Grouping, Text: GroupKeyValues}, In: anywhere, Queues: queues, Level: level.Third,
		Precedence: ArgumentWins, // the declaring application relies on the resulting order
		Argument:   Argument{Check: WithGroups, NotInHeaders: true},
		Policy:     Policy{Noun: "group key. Must be " + GroupKeyValues, Prefixed: true, SkippedBy: Stream},
	})
)

// GroupKeyValues describes the valid values of GroupKey.
const GroupKeyValues = "header:NAME, routing-key, correlation-id or group-id"

// Deduplication, which exchanges have too.
var (
	Deduplicate = define(Setting{
		Key: "message-deduplication", Description: "Drops a message whose ID the queue remembers",
		Values: booleans().lenient(), In: anywhere, Queues: allTypes, Level: level.Third, Removes: Duplicates,
		Argument: Argument{Check: WithDeduplication, Dormant: true},
		Policy:   Policy{Prefixed: true},
	})
	CacheTTL = define(Setting{
		Key: "cache-ttl", Description: "How long to remember an ID, 1 hour by default",
		Values: windowValues("milliseconds", queue.MaxDeduplicationTTL), Default: int64(queue.DefaultDeduplicationTTL), Refines: []*Setting{Deduplicate},
		In: anywhere, Queues: allTypes, Level: level.Third, Needs: Windowed, Precedence: Capped, Removes: Duplicates,
		Argument: Argument{Check: WithDeduplication, NotInHeaders: true},
		Policy:   Policy{Prefixed: true},
	})
	CacheSize = define(Setting{
		Key: "cache-size", Description: "How many IDs to remember, 250,000 by default",
		Values: windowValues("IDs", queue.MaxDeduplicationSize), Default: int64(queue.DefaultDeduplicationSize), Refines: []*Setting{Deduplicate},
		In: anywhere, Queues: allTypes, Level: level.Third, Needs: Windowed, Precedence: Capped, Removes: Duplicates,
		Argument: Argument{Check: WithDeduplication},
		Policy:   Policy{Prefixed: true},
	})
	DeduplicationHeader = define(Setting{
		Key: "deduplication-header", Description: "The header that holds the ID, x-deduplication-header by default",
		Values: Values{Type: Label, Max: 255, Text: "a header name of 1 to 255 bytes"},
		In:     InArgument, Queues: allTypes, Level: level.Third, Needs: Deduplicating, Removes: Duplicates,
		Argument: Argument{Check: WithDeduplication, NotInHeaders: true},
	})
)

// Job queues.
var (
	DeduplicationScope = define(Setting{
		Key: "deduplication-scope", Description: "How long an ID is taken: for cache-ttl (window, the default), while its message is in the queue (queued), " +
			"or while it is scheduled or ready (waiting, from cluster level 7)",
		Values: keywords("window", "queued", "waiting"), In: anywhere, Queues: queues, Level: level.Sixth, Needs: Deduplicating, Removes: Duplicates,
	})
	MaxUnacked = define(Setting{
		Key: "max-unacked", Description: "The maximum number of unacknowledged messages, over all consumers",
		Values: integers(1, math.MaxInt32, "a whole number of messages from 1 to 2147483647"),
		In:     anywhere, Queues: queues, Level: level.Sixth, Precedence: Lowest, Merge: Lowest,
	})
	FairKey = define(Setting{
		Key: "fair-key", Description: "Names the part of a message by which deliveries are shared fairly, such as a tenant",
		Values: Values{Type: Grouping, Text: GroupKeyValues}, In: anywhere, Queues: queues, Level: level.Sixth, Needs: Ungrouped,
		Argument: Argument{NotInHeaders: true},
	})

	// Jobs lists the settings of job queues.
	Jobs = []*Setting{DeduplicationScope, MaxUnacked, FairKey}
)

func windowValues(unit string, most int64) Values {
	return integers(1, most, fmt.Sprintf("a number of %s from 1 to %d", unit, most)).lenient()
}

// The keys that other packages need as constants.
const (
	LocalMaxAgeKey     = "local-max-age"
	LocalMaxBytesKey   = "local-max-length-bytes"
	TargetGroupSizeKey = "target-group-size"
	IncludeClassicKey  = "include-classic-queues"
	InheritKey         = "inherit"
	SilenceKey         = "silence-findings"
)

// Streams.
var (
	MaxAge = define(Setting{
		Key: "max-age", Description: "How long a stream keeps messages",
		Values: ages(), In: InArgument | InPolicy, Queues: Stream,
		Removes: Waiting, Limit: func(s *queue.Settings) *queue.Limit { return &s.MaxAge },
		Argument: Argument{Check: AsRabbitMQ, Fault: "invalid_max_age"},
		Policy:   Policy{Noun: "max age", SkippedBy: queues},
	})
	SegmentSize = define(Setting{
		Key: "stream-max-segment-size-bytes", Description: "The size of a segment, the unit of retention: 500 MB by default, and at most 3 GB",
		Values: byteCount(3_000_000_000), In: InArgument | InPolicy, Queues: Stream,
		Argument: Argument{Check: AsRabbitMQ},
		Policy:   Policy{Noun: "segment size", SkippedBy: queues},
	})
	LocalMaxAge = define(Setting{
		Key: LocalMaxAgeKey, Description: "Moves a segment to the object store when its newest message is older than this",
		Values: ages(), In: inPolicies, Queues: Stream, Level: level.Fifth, Merge: Lowest,
		Policy: Policy{Noun: "max age", SkippedBy: queues},
	})
	LocalMaxBytes = define(Setting{
		Key: LocalMaxBytesKey, Description: "Moves the oldest segments to the object store while the local messages are larger than this",
		Values: byteCount(unbounded), In: inPolicies, Queues: Stream, Level: level.Fifth, Merge: Lowest,
		Policy: Policy{Noun: "maximum local length in bytes", SkippedBy: queues},
	})
)

// Type and placement.
var (
	QueueType = define(Setting{
		Key: "queue-type", Description: "The queue's type. The virtual host sets the default",
		Values: keywords("classic", "quorum", "stream"), In: InArgument, Queues: allTypes,
		Argument: Argument{Check: AsRabbitMQ, Fixed: true},
	})
	Locator = define(Setting{
		Key: "queue-leader-locator", Description: "Whether a new queue's leader is on the client's node or on any node",
		Values: locators(), In: InArgument | InPolicy, Queues: allTypes, Needs: Replication, Precedence: ArgumentWins,
		Argument: Argument{Check: AsRabbitMQ, Fault: "invalid_queue_locator_arg"},
		Policy:   Policy{Values: keywords("client-local", "balanced", "random", "least-leaders"), Noun: "queue leader locator value"},
	})
	InitialGroupSize = define(Setting{
		Key: "quorum-initial-group-size", Description: "The number of replicas of a new queue",
		Values: replicaCount(), In: InArgument, Queues: queues, Needs: Replication,
		Argument: Argument{Check: AsRabbitMQ, Fixed: true},
	})
	InitialClusterSize = define(Setting{
		Key: "initial-cluster-size", Description: "The number of replicas of a new stream",
		Values: replicaCount(), In: InArgument | InPolicy, Queues: Stream,
		Argument: Argument{Check: AsRabbitMQ, Fixed: true},
		Policy:   Policy{Values: atLeast(0), Noun: "cluster size", SkippedBy: queues},
	})
	TargetGroupSize = define(Setting{
		Key: TargetGroupSizeKey, Description: "The minimum number of replicas",
		Values: replicaCount(), In: inPolicies, Queues: queues, Needs: Replication, Merge: Highest,
		Policy: Policy{Noun: "qq target count value", SkippedBy: Stream}, // unlike RabbitMQ, Warren replicates classic queues
	})
)

func locators() Values {
	return keywords("client-local", "balanced", "random", "least-leaders", "min-masters").described("client-local or balanced")
}

// Policy keys that configure something other than a queue.
var (
	AlternateExchange = define(Setting{
		Key: "alternate-exchange", Description: "The exchange for unroutable messages. An exchange's argument of this name overrides it",
		Values: Values{Type: Target, Text: "an exchange name"}, In: InPolicy, Auxiliary: true,
		Policy: Policy{Noun: "alternate exchange name"},
	})
	_ = define(Setting{
		Key: IncludeClassicKey, Description: "Applies a policy with keys for quorum queues to classic queues too",
		Values: booleans(), In: inPolicies, Queues: allTypes, Level: level.Fifth, Auxiliary: true,
	})
	_ = define(Setting{
		Key: InheritKey, Description: "Adds a policy's keys to those of the policy that it would displace. Its own keys win",
		Values: booleans(), In: inPolicies, Queues: allTypes, Level: level.Seventh, Auxiliary: true,
	})
	_ = define(Setting{
		Key: SilenceKey, Description: "The findings that doctor does not count for a queue or an exchange",
		In: inPolicies, Queues: allTypes, Level: level.Fifth, Merge: Joined, Auxiliary: true,
		// The state machine validates policies, so a new kind of finding needs a new level in policy.CheckLevel.
		Values: Values{Type: Keywords, Text: `a list of kinds of findings, such as ["no_consumers"]`, Words: []string{
			"clients_refused", "consumer_rejecting", "consumers_not_acknowledging", "dead_letter_loop", "dead_letter_target_missing",
			"dead_letters_accumulating", "dead_letters_pending", "deduplication_shortened", "deliveries_stalled", "fairness_limited",
			"leak_suspected", "link_failing", "messages_discarded", "messages_skipped", "no_consumers", "publishes_refused", "queue_growing",
			"queue_paused", "redelivery_loop", "stream_copy_unfinished", "unacked_limit_reached", "unique_jobs_blocked", "unroutable_messages",
		}},
	})
	_               = federation("federation-upstream", "one upstream", "an upstream's name")
	UpstreamPattern = federation("federation-upstream-pattern", "the upstreams whose names match", "a regular expression")
	UpstreamSet     = federation("federation-upstream-set", "a set of upstreams", "a set's name, or all")
)

// federation defines a key that package federation validates.
func federation(key, from, values string) *Setting {
	return define(Setting{
		Key: key, Description: "Federates a queue or an exchange from " + from,
		Values: Values{Text: values}, In: InPolicy, Queues: queues, Needs: Shared, Auxiliary: true,
	})
}
