package policy

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// These arguments configure deduplication. Except for queue.DeduplicationHeader, each is also a policy key, with an optional "x-" prefix.
const (
	MessageDeduplication = "x-message-deduplication"
	CacheTTL             = "x-cache-ttl"
	CacheSize            = "x-cache-size"
	cachePersistence     = "x-cache-persistence" // accepted for RabbitMQ plugin compatibility; the cache is always as durable as its queue
)

// deduplicationArgument describes one argument that configures deduplication, and how to parse its value.
type deduplicationArgument struct {
	name  string
	want  string              // describes the valid values
	parse func(value any) any // returns nil for an invalid value
}

var (
	enabledArgument = deduplicationArgument{MessageDeduplication, "true or false", func(v any) any {
		switch v { // STOMP headers are strings
		case true, "true":
			return true
		case false, "false":
			return false
		}
		return nil
	}}
	ttlArgument    = numberArgument(CacheTTL, "milliseconds", queue.MaxDeduplicationTTL)
	sizeArgument   = numberArgument(CacheSize, "IDs", queue.MaxDeduplicationSize)
	headerArgument = deduplicationArgument{queue.DeduplicationHeader, "a header name of 1 to 255 bytes", func(v any) any {
		if name, _ := v.(string); name == "" || len(name) > 255 {
			return nil
		}
		return v
	}}
	persistenceArgument = deduplicationArgument{cachePersistence, `"memory" or "disk"`, func(v any) any {
		if v != "memory" && v != "disk" {
			return nil
		}
		return v
	}}
	deduplicationArguments = [...]deduplicationArgument{enabledArgument, ttlArgument, sizeArgument, headerArgument, persistenceArgument}
)

func numberArgument(name, unit string, most int64) deduplicationArgument {
	return deduplicationArgument{name, fmt.Sprintf("a number of %s from 1 to %d", unit, most), func(v any) any {
		n, ok := whole(v)
		if text, isText := v.(string); isText { // RabbitMQ's deduplication plugin also accepts numbers as strings
			parsed, err := strconv.ParseInt(text, 10, 64)
			n, ok = parsed, err == nil
		}
		if !ok || n < 1 || n > most {
			return nil
		}
		return n
	}}
}

func init() {
	for _, a := range [...]deduplicationArgument{enabledArgument, ttlArgument, sizeArgument, persistenceArgument} {
		k := key{operator: true, level: level.Third, check: func(v any) string {
			if a.parse(v) == nil {
				return notValid(v, a.key()+" value. Must be "+a.want)
			}
			return ""
		}}
		keys[a.name], keys[a.key()] = k, k
	}
}

// key returns the argument's policy key, which is its name without the "x-" prefix.
func (a deduplicationArgument) key() string { return strings.TrimPrefix(a.name, "x-") }

// inPolicy returns the argument's value in p, or nil. The key without the "x-" prefix takes precedence over the prefixed key.
func (a deduplicationArgument) inPolicy(p *Policy) any {
	if v, ok := definition(p)[a.key()]; ok {
		return a.parse(v)
	}
	return a.parse(definition(p)[a.name])
}

// resolve returns the setting's effective value. A policy overrides the argument. An operator policy overrides both, but cannot raise a
// numeric value. An invalid argument, which an earlier cluster level may have accepted, is treated as unset.
func (a deduplicationArgument) resolve(o origin) (s sourced) {
	if v := a.parse(o.args[a.name]); v != nil {
		s = sourced{v, Argument}
	}
	if v := a.inPolicy(o.user); v != nil {
		s = sourced{v, UserPolicy}
	}
	switch v := a.inPolicy(o.operator); v.(type) {
	case nil:
		return s
	case int64:
		return lower(s, sourced{v, OperatorPolicy})
	default:
		return sourced{v, OperatorPolicy}
	}
}

// DeduplicationSwitch returns the effective value of x-message-deduplication and its source. The source is "" if the value is unset.
func DeduplicationSwitch(args map[string]any, user, operator *Policy) (on bool, source Source) {
	s := enabledArgument.resolve(origin{args, user, operator})
	return s.value == true, s.source
}

// DeduplicationWindow returns the deduplication settings that apply to a queue or exchange if deduplication is turned on.
func DeduplicationWindow(args map[string]any, user, operator *Policy) queue.Deduplication {
	o := origin{args, user, operator}
	d := queue.Deduplication{TTL: queue.DefaultDeduplicationTTL, Size: queue.DefaultDeduplicationSize}
	if n, ok := ttlArgument.resolve(o).value.(int64); ok {
		d.TTL = uint32(n)
	}
	if n, ok := sizeArgument.resolve(o).value.(int64); ok {
		d.Size = uint32(n)
	}
	if name, ok := headerArgument.parse(args[headerArgument.name]).(string); ok && name != queue.DeduplicationHeader {
		d.Header = name
	}
	return d
}

// DeduplicationArguments lists the names of the arguments that configure deduplication.
func DeduplicationArguments() (names []string) {
	for _, a := range deduplicationArguments {
		names = append(names, a.name)
	}
	return names
}

// CheckDeduplication returns the name of the first invalid deduplication argument and an explanation. It returns "" if all are valid.
func CheckDeduplication(args map[string]any) (name, reason string) {
	for _, a := range deduplicationArguments {
		if v, ok := args[a.name]; ok && a.parse(v) == nil {
			return a.name, "must be " + a.want + ", but is " + Term(v)
		}
	}
	return "", ""
}

// DeduplicationDifference compares the deduplication arguments of a redeclaration with the current ones. It returns the name of the first
// argument that would change a setting, or "" if there is none.
func DeduplicationDifference(current, declared map[string]any) string {
	wasOn, _ := DeduplicationSwitch(current, nil, nil)
	on, source := DeduplicationSwitch(declared, nil, nil)
	was, is := DeduplicationWindow(current, nil, nil), DeduplicationWindow(declared, nil, nil)
	switch {
	case source != "" && on != wasOn:
		return MessageDeduplication
	case !wasOn:
		return ""
	case declared[CacheTTL] != nil && is.TTL != was.TTL:
		return CacheTTL
	case declared[CacheSize] != nil && is.Size != was.Size:
		return CacheSize
	case declared[queue.DeduplicationHeader] != nil && is.Header != was.Header:
		return queue.DeduplicationHeader
	}
	return ""
}

// explainDeduplication lists the deduplication settings that come from arguments or policies.
func explainDeduplication(o origin) (effects []Effect) {
	for _, a := range [...]deduplicationArgument{enabledArgument, ttlArgument, sizeArgument} {
		if s := a.resolve(o); s.source != "" {
			effects = append(effects, Effect{a.key(), s.value, s.source})
		}
	}
	return effects
}
