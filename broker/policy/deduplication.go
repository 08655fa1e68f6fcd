package policy

import (
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/setting"
)

// These arguments configure deduplication. Except for queue.DeduplicationHeader, each is also a policy key, with an optional "x-" prefix.
const (
	MessageDeduplication = "x-message-deduplication"
	CacheTTL             = "x-cache-ttl"
	CacheSize            = "x-cache-size"
)

// DeduplicationSwitch returns the effective value of x-message-deduplication and its source. The source is "" if the value is unset.
func DeduplicationSwitch(args map[string]any, user, operator *Policy) (on bool, source Source) {
	in := inputs(args, user, operator)
	if r := in.Resolve(setting.Deduplicate); r.Ignored == "" {
		return r.Value == true, Source(r.Source)
	}
	return false, ""
}

// DeduplicationWindow returns the deduplication settings that apply to a queue or exchange if deduplication is turned on.
func DeduplicationWindow(args map[string]any, user, operator *Policy) queue.Deduplication {
	in := inputs(args, user, operator)
	return in.Window()
}

// DeduplicationArguments lists the names of the arguments that configure deduplication.
func DeduplicationArguments() (names []string) {
	return setting.Names(setting.DeduplicationOrder)
}

// CheckDeduplication returns the name of the first invalid deduplication argument and an explanation. It returns "" if all are valid.
func CheckDeduplication(args map[string]any) (name, reason string) {
	for _, s := range setting.DeduplicationOrder {
		if v, ok := args[s.Name()]; ok && !s.Values.Valid(v) {
			return s.Name(), "must be " + s.Values.Text + ", but is " + Term(v)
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
