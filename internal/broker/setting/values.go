package setting

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/queue"
)

// Type is the type of a setting's value.
type Type uint8

// The types of value.
const (
	Any     Type = iota
	Integer      // from Min to Max
	Number       // from Least to Most, with an optional fraction
	Boolean
	Keyword  // one of Words
	Keywords // a list of at least one of Words
	Age      // see ParseAge
	Target   // an exchange name or a routing key, which may be empty or have spaces around it
	Label    // a name of 1 to Max bytes
	Grouping // a queue.GroupKey
)

// Values describes the valid values of a setting.
type Values struct {
	Type        Type
	Text        string // completes "must be "
	Min, Max    int64
	Least, Most float64
	Words       []string
	// Lenient also accepts an Integer or a Boolean as text, like RabbitMQ's deduplication plugin. It accepts a Keyword as a number, because
	// an unquoted 4.2 is a number in JSON and YAML.
	Lenient bool
}

const (
	unbounded = math.MaxInt64
	tenYears  = 315_360_000_000 // milliseconds, RabbitMQ's limit
)

func integers(least, most int64, text string) Values {
	return Values{Type: Integer, Min: least, Max: most, Text: text}
}

func numbers(least, most float64, text string) Values {
	return Values{Type: Number, Least: least, Most: most, Text: text}
}

func keywords(words ...string) Values {
	last := len(words) - 1
	return Values{Type: Keyword, Words: words, Text: strings.Join(words[:last], ", ") + " or " + words[last]}
}

func atLeast(n int64) Values {
	return integers(n, unbounded, "a whole number, at least "+strconv.FormatInt(n, 10))
}

func milliseconds() Values {
	return integers(0, unbounded, "a whole number of milliseconds, such as 60000")
}
func messageCount() Values { return integers(0, unbounded, "a whole number of messages, such as 1000") }
func replicaCount() Values { return integers(1, unbounded, "a whole number of replicas, at least 1") }
func booleans() Values     { return Values{Type: Boolean, Text: "true or false"} }

func byteCount(most int64) Values {
	return integers(0, most, "a whole number of bytes, such as 1000000")
}

func ages() Values {
	return Values{Type: Age, Text: "a positive whole number and one of the case-sensitive units Y, M (months), D, h, m and s, such as 7D"}
}

func (d Values) lenient() Values {
	d.Lenient = true
	return d
}

func (d Values) described(text string) Values {
	d.Text = text
	return d
}

// Valid reports whether v, a value in its stored form, is valid.
func (d *Values) Valid(v any) bool {
	v = d.normal(v)
	text, isText := v.(string)
	switch d.Type {
	case Integer:
		n, ok := Whole(v)
		return ok && n >= d.Min && n <= d.Max
	case Number:
		n, ok := fractional(v)
		return ok && n >= d.Least && n <= d.Most
	case Boolean:
		_, ok := v.(bool)
		return ok
	case Keyword:
		if n, ok := v.(float64); ok && d.Lenient {
			return slices.Contains(d.Words, strconv.FormatFloat(n, 'g', -1, 64))
		}
		return d.HasWord(v)
	case Keywords:
		list, _ := v.([]any)
		return len(list) > 0 && !slices.ContainsFunc(list, func(v any) bool { return !d.HasWord(v) })
	case Age:
		_, ok := ParseAge(text)
		return ok
	case Target:
		return isText
	case Label:
		return text != "" && int64(len(text)) <= d.Max
	case Grouping:
		return queue.GroupKey(text).Valid()
	}
	return true
}

// HasWord reports whether v is one of Words.
func (d *Values) HasWord(v any) bool {
	text, _ := v.(string)
	return slices.Contains(d.Words, text)
}

// readable is like Valid, but accepts an Integer that is out of range, unless its sign is wrong. The ranges of RabbitMQ's settings differ
// between arguments and policies.
func (d *Values) readable(v any) bool {
	if d.Type != Integer {
		return d.Valid(v)
	}
	n, ok := Whole(v)
	return ok && (n >= 0 || d.Min < 0)
}

// normal converts a lenient Boolean to a bool and a lenient Integer to an int64. It returns any other value unchanged.
func (d *Values) normal(v any) any {
	if _, done := v.(int64); done || !d.Lenient {
		return v
	}
	text, _ := v.(string)
	switch d.Type {
	case Boolean:
		if text == "true" || text == "false" {
			return text == "true"
		}
	case Integer:
		if n, ok := Whole(v); ok {
			return n
		}
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n
		}
	}
	return v
}

func fractional(v any) (float64, bool) {
	if n, ok := Int64(v); ok {
		return float64(n), true
	}
	n, ok := v.(float64)
	return n, ok
}

// Int64 converts an integer of any width to int64.
func Int64(v any) (int64, bool) {
	switch v := v.(type) {
	case int8:
		return int64(v), true
	case uint8:
		return int64(v), true
	case int16:
		return int64(v), true
	case uint16:
		return int64(v), true
	case int32:
		return int64(v), true
	case uint32:
		return int64(v), true
	case int64:
		return v, true
	case int:
		return int64(v), true
	}
	return 0, false
}

// Whole is like Int64, but also accepts an integral float64, because policy definitions are decoded from JSON. It reads stored
// values, whose meaning must not change. Package arguments converts other forms of a number before they are stored.
func Whole(v any) (int64, bool) {
	if f, ok := v.(float64); ok && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return int64(f), true
	}
	return Int64(v)
}
