package config

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/logs"
)

// value is a pflag.Value that keeps a setting's text and stores the parsed result through a pointer.
type value[T any] struct {
	to    *T
	text  string
	kind  string // the type name shown in the help
	parse func(string) (T, error)
}

// Set parses text. On error, the value is unchanged.
func (v *value[T]) Set(text string) error {
	parsed, err := v.parse(text)
	if err == nil {
		*v.to, v.text = parsed, text
	}
	return err
}

func (v *value[T]) String() string { return v.text }
func (v *value[T]) Type() string   { return v.kind }

// withWord makes v accept a word, which is stored as the given value.
func (v *value[T]) withWord(word string, is T) *value[T] {
	parse := v.parse
	v.parse = func(s string) (T, error) {
		if s == word {
			return is, nil
		}
		return parse(s)
	}
	return v
}

// converted makes v pass each parsed result through convert.
func (v *value[T]) converted(convert func(T) T) *value[T] {
	parse := v.parse
	v.parse = func(s string) (T, error) {
		result, err := parse(s)
		return convert(result), err
	}
	return v
}

func text(to *string) *value[string] {
	return &value[string]{to: to, kind: "text", parse: func(s string) (string, error) { return s, nil }}
}

// infinity is RabbitMQ's word for no limit.
const infinity = "infinity"

type integer interface {
	~int | ~int64 | ~uint16 | ~uint32 | ~uint64
}

// number parses an integer. The last argument is the value to store for "infinity".
func number[T integer](to *T, unlimited T) *value[T] {
	return parsed(to, "number", func(s string) (T, error) {
		n, err := strconv.ParseUint(s, 10, 63)
		if errors.Is(err, strconv.ErrSyntax) {
			return 0, fmt.Errorf("%q is not a whole number of 0 or more", s)
		}
		most := uint64(math.MaxInt64)
		for uint64(T(most)) != most {
			most >>= 1
		}
		if err != nil || n > most {
			return 0, fmt.Errorf("%q is too large; the maximum is %d", s, most)
		}
		return T(n), nil
	}).withWord(infinity, unlimited)
}

func size[T integer](to *T) *value[T] {
	return &value[T]{to: to, kind: "size", parse: func(s string) (T, error) {
		n, err := alarm.ParseBytes(s)
		if err == nil && (uint64(T(n)) != n || T(n) < 0) {
			err = fmt.Errorf("%q is too large", s)
		}
		return T(n), err
	}}
}

// sizeOrInfinity parses a size. The last argument is the value to store for "infinity".
func sizeOrInfinity[T integer](to *T, unlimited T) *value[T] {
	return size(to).withWord(infinity, unlimited)
}

// rate parses bytes per second. 0 means no limit, and is stored as a negative value.
func rate(to *int64) *value[int64] {
	return size(to).converted(func(n int64) int64 { return cmp.Or(n, -1) })
}

// binarySize is like size, but KB, MB and GB are powers of 1024, as in some of RabbitMQ's keys.
func binarySize[T integer](to *T) *value[T] {
	v := size(to)
	parse := v.parse
	v.parse = func(s string) (T, error) {
		if unit := strings.ToLower(s[max(0, len(s)-2):]); unit == "kb" || unit == "mb" || unit == "gb" {
			s = s[:len(s)-1] + "iB"
		}
		return parse(s)
	}
	return v
}

// forever stands for an unlimited duration. Parsed durations are capped at it, because a large millisecond count in a configuration file
// would overflow time.Duration.
const forever = 100 * 365 * 24 * time.Hour

// duration parses a duration such as 30s or 7d. A bare number is a multiple of unit, as in RabbitMQ.
func duration(to *time.Duration, unit time.Duration) *value[time.Duration] {
	return parsed(to, "time", func(s string) (time.Duration, error) {
		if n, err := strconv.ParseUint(s, 10, 64); err == nil {
			return time.Duration(min(n, uint64(forever/unit))) * unit, nil
		}
		d, err := parseTime(s)
		if err != nil || d < 0 {
			return 0, fmt.Errorf("%q is not a valid duration; use a value such as 30s, 10m or 7d", s)
		}
		return min(d, forever), nil
	}).withWord(infinity, forever)
}

// positiveDuration is like duration, but turns 0 into one nanosecond, because 0 would select the default.
func positiveDuration(to *time.Duration, unit time.Duration) *value[time.Duration] {
	return duration(to, unit).converted(func(d time.Duration) time.Duration { return max(d, time.Nanosecond) })
}

// parseTime extends time.ParseDuration with weeks and days, as in 1w2d12h.
func parseTime(s string) (sum time.Duration, err error) {
	for _, unit := range []struct {
		name string
		is   time.Duration
	}{{"w", 7 * 24 * time.Hour}, {"d", 24 * time.Hour}} {
		digits, rest, found := strings.Cut(s, unit.name)
		if !found {
			continue
		}
		n, err := strconv.ParseUint(digits, 10, 12)
		if err != nil {
			return 0, err
		}
		sum += time.Duration(n) * unit.is
		if rest == "" {
			return sum, nil
		}
		s = rest
	}
	d, err := time.ParseDuration(s)
	return sum + d, err
}

// orNever parses a duration. 0 means never, and is stored as a negative value.
func orNever(to *time.Duration, unit time.Duration) *value[time.Duration] {
	return duration(to, unit).converted(func(d time.Duration) time.Duration { return cmp.Or(d, -1) }).withWord(infinity, -1)
}

// orAny parses a limit. 0 means no limit, and is stored as a negative value. An empty string selects the default.
func orAny(to *int) *value[int] {
	return number(to, -1).converted(func(n int) int { return cmp.Or(n, -1) }).withWord("", 0)
}

// words parses a comma-separated list.
func words(to *[]string) *value[[]string] {
	return &value[[]string]{to: to, kind: "list", parse: func(s string) ([]string, error) { return split(s), nil }}
}

func split(s string) []string {
	items := []string{}
	for item := range strings.SplitSeq(s, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// wordsOrNone parses a list of words. "none" gives an empty list, whereas an empty string selects the default list.
func wordsOrNone(to *[]string) *value[[]string] {
	return words(to).withWord("none", []string{}).withWord("", nil)
}

// choice pairs an accepted word with its value.
type choice[T any] struct {
	word string
	is   T
}

func oneOf[T any](to *T, choices ...choice[T]) *value[T] {
	var list []string // choices to show in help and errors; excludes "" and RabbitMQ's module names
	for _, c := range choices {
		if c.word != "" && !strings.HasPrefix(c.word, "rabbit_") {
			list = append(list, c.word)
		}
	}
	return &value[T]{to: to, kind: strings.Join(list, "|"), parse: func(s string) (T, error) {
		for _, c := range choices {
			if c.word == s {
				return c.is, nil
			}
		}
		var none T
		return none, fmt.Errorf("invalid value %q; use one of: %s", s, strings.Join(list, ", "))
	}}
}

// boolean parses true, false and RabbitMQ's synonyms for them.
func boolean(to *bool) *value[bool] {
	v := oneOf(to, choice[bool]{"true", true}, choice[bool]{"false", false}, choice[bool]{"on", true}, choice[bool]{"off", false})
	v.kind = "true|false"
	return v
}

// negated parses a boolean and stores its negation.
func negated(to *bool) *value[bool] {
	return boolean(to).converted(func(on bool) bool { return !on })
}

func level(to *slog.Level) *value[slog.Level] {
	return &value[slog.Level]{to: to, kind: "level", parse: logs.ParseLevel}
}

// channels parses the channel limit of a connection. 0 means the protocol's maximum.
func channels(to *uint16) *value[uint16] {
	return number(to, math.MaxUint16).converted(func(n uint16) uint16 { return cmp.Or(n, math.MaxUint16) })
}

// addresses parses comma-separated addresses. The last argument is the value to store for "none".
func addresses(to *string, nowhere string) *value[string] {
	one := address(new(string)).parse
	return parsed(to, "addresses", func(s string) (string, error) {
		all := split(s)
		for i, a := range all {
			var err error
			if all[i], err = one(a); err != nil {
				return "", err
			}
		}
		return strings.Join(all, ","), nil
	}).withWord("none", nowhere)
}

// address parses a listen address of the form host:port. Like RabbitMQ, it also accepts a bare port.
func address(to *string) *value[string] {
	return parsed(to, "address", func(s string) (string, error) {
		i := strings.LastIndexByte(s, ':')
		host, port := s[:max(i, 0)], s[i+1:]
		if strings.Contains(host, ":") && !strings.HasPrefix(host, "[") {
			host = "[" + host + "]"
		}
		if _, err := strconv.ParseUint(port, 10, 16); err != nil {
			return "", fmt.Errorf("%q is not a valid address; use host:port or a port number", s)
		}
		return host + ":" + port, nil
	}).withWord("", "")
}
