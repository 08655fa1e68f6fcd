// Package topicfilter validates and matches MQTT topic names and topic filters (MQTT 5.0, sections 4.7 and 4.8).
//
// The Match function is the reference implementation. Filters and Topics are indexes that give the same results without a full scan. The
// package is pure: it has no clock, locks or I/O.
package topicfilter

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

const (
	// MaxTopicLength is MQTT's limit for a topic or filter, in bytes.
	MaxTopicLength = 65_535
	// MaxLength limits the name of a shared subscription. Below cluster level 4, it also limits topics and filters.
	MaxLength = 255
)

const sharePrefix = "$share/"

var (
	// ErrInvalid means that a topic or filter breaks MQTT's rules.
	ErrInvalid = errors.New("invalid topic")
	// ErrTooLong means that a topic or filter is longer than its limit.
	ErrTooLong = errors.New("topic is too long")
)

// ValidateTopic checks the topic name of a message.
func ValidateTopic(topic string) error {
	if err := validateText(topic, MaxTopicLength); err != nil {
		return err
	}
	if HasWildcard(topic) {
		return fmt.Errorf("%w name %.300q: the wildcards + and # are allowed only in filters", ErrInvalid, topic)
	}
	return nil
}

// ValidateFilter checks a topic filter. Use Parse for a filter that may name a shared subscription.
func ValidateFilter(filter string) error {
	if err := validateText(filter, MaxTopicLength); err != nil {
		return err
	}
	for rest, more := filter, true; more; {
		var level string
		level, rest, more = strings.Cut(rest, "/")
		switch {
		case len(level) > 1 && HasWildcard(level):
			return fmt.Errorf("%w filter %.300q: a wildcard must be a whole level", ErrInvalid, filter)
		case level == "#" && more:
			return fmt.Errorf("%w filter %.300q: # must be the last level", ErrInvalid, filter)
		}
	}
	return nil
}

func validateText(s string, limit int) error {
	switch {
	case s == "":
		return fmt.Errorf("%w: it must not be empty", ErrInvalid)
	case len(s) > limit:
		return fmt.Errorf("%w: %.32q... has %d bytes; use at most %d", ErrTooLong, s, len(s), limit)
	case !utf8.ValidString(s) || strings.IndexByte(s, 0) >= 0:
		return fmt.Errorf("%w %.300q: it must be UTF-8 without NUL characters", ErrInvalid, s)
	}
	return nil
}

// Parse validates the filter of a subscription. If s has the form $share/name/filter, the share result is the name. Otherwise share is
// empty.
func Parse(s string) (share, filter string, err error) {
	filter, shared := strings.CutPrefix(s, sharePrefix)
	if shared {
		share, filter, _ = strings.Cut(filter, "/")
		if share == "" || filter == "" || HasWildcard(share) {
			return "", "", fmt.Errorf("%w filter %.300q: use $share/name/filter, with a name that has no wildcards", ErrInvalid, s)
		}
		if err := validateText(share, MaxLength); err != nil {
			return "", "", err
		}
	}
	if err := ValidateFilter(filter); err != nil {
		return "", "", err
	}
	return share, filter, nil
}

// HasWildcard reports whether filter contains + or #.
func HasWildcard(filter string) bool { return strings.ContainsAny(filter, "+#") }

// Match reports whether a valid filter matches a topic. The filter "a/#" matches the topic "a". A leading wildcard never matches a topic
// that begins with $.
func Match(filter, topic string) bool {
	if isSystem(topic) && startsWithWildcard(filter) {
		return false
	}
	for {
		want, filterRest, filterMore := strings.Cut(filter, "/")
		level, topicRest, topicMore := strings.Cut(topic, "/")
		switch {
		case want == "#":
			return true
		case want != "+" && want != level:
			return false
		case !topicMore:
			return !filterMore || filterRest == "#"
		case !filterMore:
			return false
		}
		filter, topic = filterRest, topicRest
	}
}

func isSystem(topic string) bool { return strings.HasPrefix(topic, "$") }

func startsWithWildcard(filter string) bool {
	return filter != "" && (filter[0] == '+' || filter[0] == '#')
}
