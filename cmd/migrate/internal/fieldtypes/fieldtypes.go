// Package fieldtypes recovers the AMQP types of arguments from the JSON of RabbitMQ's HTTP API.
//
// That JSON is ambiguous. A void value appears as "undefined", and a timestamp appears as an integer. The decimal 1.50 appears as 2.15
// (scale 2, digits 150). However, a binding's properties_key ends with a hash of the typed arguments. The package tries each possible
// interpretation, or "reading", until the hash matches.
package fieldtypes

import (
	"encoding/base64"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xslices"
)

// maxSteps bounds the search for one table. Each candidate can match the hash by accident, and the bound keeps that risk below 1 in 20,000.
const maxSteps = 200_000

// Recover returns a binding's arguments with their AMQP types. The input must come from spec.ParseJSON. Recover returns false if it cannot
// reproduce the hash in propertiesKey.
func Recover(arguments map[string]any, propertiesKey string) (wire.Table, bool) {
	_, encoded, _ := strings.Cut(propertiesKey, "~")
	sum, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || len(sum) != 4 {
		return nil, false
	}
	typed, matches := wire.Table{}, func(h hash) bool { return uint32(h) == binary.BigEndian.Uint32(sum) }
	return typed, new(search).table(0, arguments, slices.Sorted(maps.Keys(arguments)), true, typed, matches)
}

// Guess returns the most likely typed value for a JSON value. The boolean is false if another interpretation is also plausible.
func Guess(value any) (typed any, certain bool) {
	certain = true
	guess := func(v any) any {
		typed, ok := Guess(v)
		certain = certain && ok
		return typed
	}
	switch v := value.(type) {
	case map[string]any:
		table := make(wire.Table, len(v))
		for name, item := range v {
			table[name] = guess(item)
		}
		return table, certain
	case []any:
		array := xslices.Map(v, guess)
		return array, certain
	}
	all := readings(value)
	if len(all) == 0 {
		return value, false
	}
	n, _ := all[0].value.(int64)
	isDecimal := func(r reading) bool { return r.kind == "decimal" }
	return all[0].value, value != "undefined" && !slices.ContainsFunc(all, isDecimal) && (n < 1e9 || n > 4e9) // 1e9 to 4e9 could be a timestamp (years 2001 to 2096)
}

// search is a depth-first search over the possible AMQP types of the arguments. Each method passes every candidate's hash to a callback,
// and stops when the callback returns true.
type search struct{ steps int }

// table searches the possible types of a table's values. The hash also depends on the key order, so table tries every order unless sorted
// is set. RabbitMQ sorts the keys of the outermost table only.
func (s *search) table(h hash, from map[string]any, names []string, sorted bool, into wire.Table, next func(hash) bool) bool {
	if len(names) == 0 {
		return next(h.endList())
	}
	for i, name := range names {
		others := slices.Concat(names[:i], names[i+1:])
		found := s.value(h.tuple(3).binary(name), from[name], func(h hash, typed any) bool {
			into[name] = typed
			return s.table(h, from, others, sorted, into, next)
		})
		if found || sorted || s.steps > maxSteps {
			return found
		}
	}
	return false
}

func (s *search) array(h hash, from, into []any, next func(hash) bool) bool {
	if len(from) == 0 {
		return next(h.endList())
	}
	return s.value(h.tuple(2), from[0], func(h hash, typed any) bool {
		into[0] = typed
		return s.array(h, from[1:], into[1:], next)
	})
}

func (s *search) value(h hash, value any, next func(hash, any) bool) bool {
	s.steps++
	switch v := value.(type) {
	case map[string]any:
		typed := wire.Table{}
		return s.table(h.atom("table"), v, slices.Sorted(maps.Keys(v)), false, typed, func(h hash) bool { return next(h, typed) })
	case []any:
		typed := make([]any, len(v))
		return s.array(h.atom("array"), v, typed, func(h hash) bool { return next(h, typed) })
	}
	return slices.ContainsFunc(readings(value), func(r reading) bool {
		s.steps++
		return s.steps <= maxSteps && next(r.add(h.atom(r.kind)), r.value)
	})
}

// reading is one possible interpretation of a JSON value as a typed AMQP value.
type reading struct {
	kind  string // RabbitMQ's name of the type
	value any
	add   func(hash) hash
}

// readings returns the possible interpretations of a JSON scalar, most likely first.
func readings(value any) []reading {
	switch v := value.(type) {
	case nil:
		return []reading{{"void", nil, func(h hash) hash { return h.atom("undefined") }}}
	case bool:
		return []reading{{"bool", v, func(h hash) hash { return h.atom(strconv.FormatBool(v)) }}}
	case string:
		if v == "undefined" {
			return append(readings(nil), textReadings(v)...)
		}
		if encoded, marked := strings.CutPrefix(v, "Not UTF-8, base64 is: "); marked {
			if decoded, err := base64.StdEncoding.DecodeString(encoded); err == nil {
				return append(textReadings(string(decoded)), textReadings(v)...)
			}
		}
		return textReadings(v)
	case int64:
		return integerReadings(v)
	case float64:
		return floatReadings(v)
	}
	return nil
}

func textReadings(s string) []reading {
	add := func(h hash) hash { return h.binary(s) }
	return []reading{{"longstr", s, add}, {"binary", []byte(s), add}}
}

func integerReadings(n int64) (all []reading) {
	try := func(kind string, value any, least, most int64) {
		if least <= n && n <= most {
			all = append(all, reading{kind, value, func(h hash) hash { return h.integer(n) }})
		}
	}
	try("long", n, math.MinInt64, math.MaxInt64)
	try("signedint", int32(n), math.MinInt32, math.MaxInt32)
	try("byte", int8(n), math.MinInt8, math.MaxInt8)
	try("short", int16(n), math.MinInt16, math.MaxInt16)
	try("timestamp", time.Unix(n, 0).UTC(), 0, math.MaxInt64)
	try("unsignedbyte", uint8(n), 0, math.MaxUint8)
	try("unsignedshort", uint16(n), 0, math.MaxUint16)
	try("unsignedint", uint32(n), 0, math.MaxUint32)
	return all
}

func floatReadings(f float64) []reading {
	add := func(h hash) hash { return h.float(f) }
	all := []reading{{"double", f, add}}
	if float64(float32(f)) == f {
		all = append(all, reading{"float", float32(f), add})
	}
	whole, fraction, _ := strings.Cut(strconv.FormatFloat(f, 'f', -1, 64), ".")
	scale, scaleErr := strconv.ParseUint(whole, 10, 8)
	first, digitsErr := strconv.ParseUint("0"+fraction, 10, 32)
	if scaleErr != nil || digitsErr != nil || strings.HasPrefix(fraction, "0") {
		return all
	}
	for digits := first; digits <= math.MaxUint32; digits *= 10 { // JSON drops trailing zeros, so try adding them back
		all = append(all, reading{"decimal", wire.Decimal{Scale: uint8(scale), Value: int32(digits)},
			func(h hash) hash { return h.tuple(2).integer(int64(scale)).integer(int64(digits)) }})
		if digits == 0 {
			break
		}
	}
	return all
}
