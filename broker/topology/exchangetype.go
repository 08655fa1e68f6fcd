package topology

import (
	"slices"
	"strconv"
	"strings"
)

// The exchange types that can be declared.
const (
	Direct         = "direct"
	Fanout         = "fanout"
	Topic          = "topic"
	Headers        = "headers"
	ConsistentHash = "x-consistent-hash"
	ModulusHash    = "x-modulus-hash"
	Random         = "x-random"
	LocalRandom    = "x-local-random"
	RecentHistory  = "x-recent-history"
	Delayed        = "x-delayed-message"
	JMSTopic       = "x-jms-topic"             // requires cluster level 2
	Deduplicating  = "x-message-deduplication" // requires cluster level 3
)

// ExchangeTypes returns the names of the exchange types that applications can declare, sorted.
func ExchangeTypes() []string {
	return []string{Direct, Fanout, Headers, Topic, ConsistentHash, Delayed, JMSTopic, LocalRandom, Deduplicating, ModulusHash, Random, RecentHistory}
}

// Supported exchange arguments.
const (
	HashHeader      = "hash-header"
	HashProperty    = "hash-property"
	delayedType     = "x-delayed-type"
	historyLength   = "x-recent-history-length"
	defaultHistory  = 20
	maxRingWeight   = 10_000
	unknownExchange = "unknown exchange type '%s'"
)

// HeadersMatch is the binding argument that selects the matching mode of a headers exchange.
const HeadersMatch = "x-match"

// KeepsMessages reports whether the exchange stores messages in a hidden queue, as x-delayed-message and x-recent-history do.
func (x *Exchange) KeepsMessages() bool { return x.Type == Delayed || x.Type == RecentHistory }

// RoutingType returns the exchange type used for routing. An x-delayed-message exchange uses its x-delayed-type argument.
func (x *Exchange) RoutingType() string {
	if x.Type != Delayed {
		return x.Type
	}
	kind, _ := x.Arguments[delayedType].(string)
	return kind
}

// HistoryLength is how many messages an x-recent-history exchange keeps.
func (x *Exchange) HistoryLength() int64 {
	if n, ok := Integer(x.Arguments[historyLength]); ok {
		return n
	}
	return defaultHistory
}

// invalidTypeNames lists the exchange types that RabbitMQ rejects as "invalid" instead of "unknown" (compatibility row D2).
var invalidTypeNames = []string{"queue", "exchange", "binding", "policy", "operator_policy", "classic", "quorum", "stream"}

// checkExchangeType rejects unsupported exchange types.
func checkExchangeType(name string) error {
	switch {
	case slices.Contains(ExchangeTypes(), name), name == FederationUpstream:
		return nil
	case name == "" || slices.Contains(invalidTypeNames, name):
		return refuse(ErrPreconditionFailed, "invalid exchange type '%s'", name)
	}
	return refuse(ErrPreconditionFailed, unknownExchange, name)
}

// checkExchangeArguments validates the arguments that are specific to the exchange's type.
func checkExchangeArguments(x *Exchange) error {
	kind := x.Type
	if kind == Delayed {
		inner, ok := x.Arguments[delayedType].(string)
		if !ok {
			return refuse(ErrPreconditionFailed, "Invalid argument, 'x-delayed-type' must be an existing exchange type")
		}
		if err := checkExchangeType(inner); err != nil {
			return err
		}
		if inner == Delayed || inner == RecentHistory || inner == FederationUpstream { // the first two types would need a second hidden queue, and an exchange can have only one
			return refuse(ErrPreconditionFailed, "Invalid argument, '%s' can't be used for 'x-delayed-type'", inner)
		}
		kind = inner
	}
	switch kind {
	case ConsistentHash:
		return checkHashArguments(x.Arguments)
	case RecentHistory:
		return checkHistoryArguments(x.Arguments)
	}
	return nil
}

func checkHashArguments(args Arguments) error {
	header, hasHeader := args[HashHeader]
	property, hasProperty := args[HashProperty]
	switch {
	case hasHeader && hasProperty:
		return refuse(ErrPreconditionFailed, "hash-header and hash-property are mutually exclusive")
	case hasHeader:
		if _, ok := header.(string); !ok {
			return refuse(ErrPreconditionFailed, "invalid type '%s' for arg '%s'", FieldType(header), HashHeader)
		}
	case hasProperty:
		switch property {
		case "correlation_id", "message_id", "timestamp":
		default:
			return refuse(ErrPreconditionFailed, "Unsupported property: %s", plain(property))
		}
	}
	return nil
}

func checkHistoryArguments(args Arguments) error {
	v, ok := args[historyLength]
	if !ok {
		return nil
	}
	switch v.(type) {
	case int8, int16, int32, int64:
		if n, _ := Integer(v); n > 0 {
			return nil
		}
	}
	return refuse(ErrPreconditionFailed, "Invalid argument %s, 'x-recent-history-length' must be a positive integer", Term(v))
}

// checkBinding validates a binding against the rules of the source exchange's type (compatibility row F4).
func (v *vhost) checkBinding(x *Exchange, b *Binding) error {
	if err := checkLength("routing key", b.RoutingKey); err != nil {
		return err
	}
	if err := checkArgumentsValid(b.Arguments, exchangeNamed(b.VHost, b.Source)); err != nil {
		return err
	}
	switch x.RoutingType() {
	case Topic:
		return checkTopicBinding(b.RoutingKey)
	case Headers:
		return checkHeadersBinding(b)
	case ConsistentHash:
		return checkWeight(b.RoutingKey)
	case LocalRandom:
		return v.checkLocalBinding(b)
	case JMSTopic:
		return checkSelector(b)
	}
	return nil
}

// maxHashes is the maximum number of # wildcards in a topic binding key, as in RabbitMQ 4.3.5 and later.
const maxHashes = 2

func checkTopicBinding(key string) error {
	hashes := 0
	for word := range strings.SplitSeq(key, ".") {
		if word == "#" {
			hashes++
		}
	}
	if hashes > maxHashes {
		return refuse(ErrPreconditionFailed, "Topic binding key '%s' uses %d '#' wildcards, at most %d are allowed", key, hashes, maxHashes)
	}
	return nil
}

func checkHeadersBinding(b *Binding) error {
	match, ok := b.Arguments[HeadersMatch]
	if !ok {
		return nil
	}
	switch match {
	case "all", "any", "all-with-x", "any-with-x":
		return nil
	}
	if _, ok := match.(string); ok {
		return refuse(ErrPreconditionFailed,
			"Invalid x-match field value %s; expected all, any, all-with-x, or any-with-x", Term(match))
	}
	return refuse(ErrPreconditionFailed,
		"Invalid x-match field type %s (value %s); expected longstr", FieldType(match), Term(match))
}

// checkWeight validates a binding key of a consistent-hash exchange. The key is a weight: the number of buckets on the hash ring.
func checkWeight(key string) error {
	n, err := strconv.ParseInt(key, 10, 64)
	switch {
	case err != nil:
		return refuse(ErrPreconditionFailed, "The binding key must be an integer: %s", Term(key))
	case n < 1:
		return refuse(ErrPreconditionFailed, "The binding key must be greater than 0")
	case n > maxRingWeight:
		return refuse(ErrPreconditionFailed, "The binding key must not exceed %d", maxRingWeight)
	}
	return nil
}

// Weight is the number of buckets that a binding has in a hash ring.
func (b *Binding) Weight() int {
	n, _ := strconv.Atoi(b.RoutingKey)
	return n
}

// checkLocalBinding validates an x-local-random binding. The destination must be a queue. All queue types are allowed.
func (v *vhost) checkLocalBinding(b *Binding) error {
	switch {
	case b.RoutingKey != "":
		return refuse(ErrPreconditionFailed, "Non empty binding '%s' key not permitted", b.RoutingKey)
	case b.ToExchange:
		return refuse(ErrPreconditionFailed, "Destination not found")
	}
	return nil
}
