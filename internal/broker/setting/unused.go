package setting

import "github.com/warrenmq/warren/broker/level"

// The reasons that several unused settings share.
const (
	NoSharding       = "the sharding plugin is not supported; declare the queues and bind them to the x-modulus-hash exchange"
	NoMirroring      = "durable queues are always replicated; to replicate non-durable queues, set replicate_transient = true on all nodes"
	OneStorageEngine = "Warren has one storage engine and manages its memory automatically"
)

// Warren stores these settings of RabbitMQ without acting on them, so that applications and definitions can be migrated. Their Queues are
// the types that accept the argument.
var (
	_ = define(Setting{Key: "shards-per-node", Unused: NoSharding, In: InPolicy})
	_ = define(Setting{Key: "routing-key", Unused: NoSharding, In: InPolicy})

	_ = mirroring("ha-mode", inPolicies)
	_ = mirroring("ha-params", inPolicies)
	_ = mirroring("ha-sync-mode", inPolicies)
	_ = mirroring("ha-sync-batch-size", InPolicy)
	_ = mirroring("ha-promote-on-shutdown", InPolicy)
	_ = mirroring("ha-promote-on-failure", InPolicy)

	QueueMode = define(Setting{
		Key: "queue-mode", Unused: OneStorageEngine, Values: keywords("default", "lazy"), In: InArgument | InPolicy, Queues: queues,
		Argument: Argument{Check: Unchecked},
		Policy:   Policy{Noun: "queue-mode value", SkippedBy: Quorum | Stream},
	})
	QueueVersion = define(Setting{
		Key: "queue-version", Unused: OneStorageEngine, Values: integers(1, 2, "1 or 2"), In: anywhere, Queues: queues,
		Argument: Argument{Check: Unchecked},
		Policy:   Policy{Noun: "queue-version value"},
	})
	memoryLength = memoryLimit("max-in-memory-length", messageCount())
	memoryBytes  = memoryLimit("max-in-memory-bytes", byteCount(unbounded))

	masterLocator = define(Setting{
		Key: "queue-master-locator", Unused: "use queue-leader-locator", Values: locators(), In: anywhere, Queues: queues,
		Argument: Argument{Check: Unchecked},
		Policy:   Policy{Noun: "master locator", SkippedBy: Quorum | Stream},
	})
	placementTag = define(Setting{
		Key: "member-placement-tag", Unused: "replicas are not placed by node tags",
		Values: Values{Type: Label, Max: unbounded, Text: "a non-empty string"}, In: anywhere, Queues: queues,
		Argument: Argument{Check: AsRabbitMQ, Fault: "invalid_member_placement_tag_arg", Fixed: true},
	})
	disconnectedTimeout = define(Setting{
		Key: "consumer-disconnected-timeout", Unused: "the timeout for the consumers of an unreachable node is fixed",
		Values: milliseconds(), In: InArgument | InPolicy, Queues: queues,
		Argument: Argument{Check: AsRabbitMQ},
		Policy:   Policy{Noun: "consumer disconnected timeout"},
	})
	FilterSize = define(Setting{
		Key: "stream-filter-size-bytes", Unused: "stream filters are exact and need no Bloom filter",
		Values: integers(16, 255, "a whole number from 16 to 255"), In: InArgument | InPolicy, Queues: Stream,
		Argument: Argument{Check: AsRabbitMQ, Fixed: true},
		Policy:   Policy{Noun: "filter size. Valid range is 16-255"},
	})
	cachePersistence = define(Setting{
		Key: "cache-persistence", Unused: "deduplication IDs are always as durable as their queue",
		Values: keywords("memory", "disk").described(`"memory" or "disk"`), In: anywhere, Queues: allTypes, Level: level.Third,
		Argument: Argument{Check: WithDeduplication, NotInHeaders: true},
		Policy:   Policy{Prefixed: true},
	})
)

func mirroring(key string, in Places) *Setting {
	return define(Setting{Key: key, Unused: NoMirroring, In: in, Policy: Policy{SkippedBy: Quorum | Stream}})
}

func memoryLimit(key string, values Values) *Setting {
	return define(Setting{
		Key: key, Unused: OneStorageEngine, Values: values, In: anywhere, Queues: queues, Merge: Lowest,
		Argument: Argument{Check: AsRabbitMQ},
		Policy:   Policy{Noun: "maximum memory in bytes", SkippedBy: Classic | Stream},
	})
}
