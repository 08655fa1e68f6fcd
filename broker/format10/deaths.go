package format10

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// An x-death entry normally has one timestamp, in seconds. The entry of an AMQP 1.0 message also has these two timestamps, in milliseconds.
// They are hidden from 0-9-1 consumers. For a message of another protocol, an AMQP 1.0 consumer gets the single timestamp as both.
const (
	firstTime = "first-time"
	lastTime  = "last-time"
)

// WithDeathTime adds the time of a 1.0 message's latest dead-lettering to an x-death entry. The entry is an encoded table.
func WithDeathTime(entry []byte, died time.Time) []byte {
	out, hasFirst := []byte{'F', 0, 0, 0, 0}, false
	for name, value := range wire.Entries(entry[1:]) {
		if string(name) != lastTime {
			out, hasFirst = append(appendShortString(out, name), value...), hasFirst || string(name) == firstTime
		}
	}
	if !hasFirst {
		out = appendLong(appendShortString(out, firstTime), died.UnixMilli())
	}
	return closeLength(appendLong(appendShortString(out, lastTime), died.UnixMilli()), 5)
}

// deathEntries returns the encoded tables of an x-death value, each including its length prefix.
func deathEntries(value []byte) (tables [][]byte) {
	items, _ := wire.SplitArray(value) // a non-array value yields no entries
	for _, item := range items {
		if item[0] == 'F' {
			tables = append(tables, item[1:])
		}
	}
	return tables
}

func withoutDeathTimes(value []byte) []byte {
	out := append(make([]byte, 0, len(value)), 'A', 0, 0, 0, 0)
	for _, table := range deathEntries(value) {
		out = append(out, 'F', 0, 0, 0, 0)
		start := len(out)
		for name, value := range wire.Entries(table) {
			if string(name) != firstTime && string(name) != lastTime {
				out = append(appendShortString(out, name), value...)
			}
		}
		closeLength(out, start)
	}
	return closeLength(out, 5)
}

// appendDeaths10 converts the broker's x-death to x-opt-deaths.
func appendDeaths10(dst, value []byte) []byte {
	deaths := wire10.Array{Type: wire10.TypeMap}
	for _, table := range deathEntries(value) {
		fields := make(map[string][]byte)
		for name, value := range wire.Entries(table) {
			fields[string(name)] = value
		}
		var death wire10.Map
		add := func(name string, v any) { death = append(death, wire10.Entry{Key: wire10.Symbol(name), Value: v}) }
		if ttl := ttlOf(validText(fields["original-expiration"])); ttl.Set {
			add("ttl", ttl.Value)
		}
		add("queue", validText(fields["queue"]))
		add("reason", wire10.Symbol(strings.Trim(strconv.QuoteToASCII(validText(fields["reason"])), `"`)))
		add("count", uint64(eightBytes(fields["count"])))
		for _, name := range [...]string{firstTime, lastTime} {
			if ms, ok := fields[name]; ok {
				add(name, wire10.Timestamp(eightBytes(ms)))
			} else {
				add(name, wire10.Timestamp(eightBytes(fields["time"])*1000))
			}
		}
		add("exchange", validText(fields["exchange"]))
		keys := wire10.Array{Type: wire10.TypeString}
		items, _ := wire.SplitArray(fields["routing-keys"]) // a non-array value yields no keys
		for _, item := range items {
			keys.Items = append(keys.Items, validText(item))
		}
		add("routing-keys", keys)
		deaths.Items = append(deaths.Items, death)
	}
	return wire10.AppendValue(dst, deaths)
}

func validText(value []byte) string {
	text, _ := wire.Longstr(value)
	return strings.ToValidUTF8(text, "\uFFFD")
}

// eightBytes decodes a long or timestamp field value. It returns 0 if the value is too short.
func eightBytes(value []byte) int64 {
	if len(value) != 9 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(value[1:]))
}

// deaths091 converts a publisher's x-opt-deaths to use the x-death field names. It modifies the decoded value in place.
func deaths091(decoded any) any {
	deaths, _ := decoded.(wire10.Array)
	for i, item := range deaths.Items {
		death, ok := item.(wire10.Map)
		if !ok {
			continue
		}
		for j, e := range death {
			if ttl, ok := e.Value.(uint32); ok && e.Key == wire10.Symbol("ttl") {
				death[j] = wire10.Entry{Key: "original-expiration", Value: strconv.FormatUint(uint64(ttl), 10)}
			} else if e.Key == wire10.Symbol(firstTime) {
				death[j].Key = "time"
			}
		}
		deaths.Items[i] = slices.DeleteFunc(death, func(e wire10.Entry) bool { return e.Key == wire10.Symbol(lastTime) })
	}
	return decoded
}
