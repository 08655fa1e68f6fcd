// Package deadletter routes dead-lettered messages. It adds the same x-death headers as RabbitMQ 4, byte for byte.
// It routes each message according to the source queue's settings, and retries until every target has stored the message.
//
// Packages queue and leader decide when a message is dead-lettered, and keep it in the source queue until it has
// reached its targets. Rewriting the headers is a pure function, and the Router needs no durable state.
//
// RabbitMQ 3 differs as follows:
//
//   - It does not write the x-last-death-* headers.
//   - It puts original-expiration last, and sorts an entry's fields by name when it increments the count.
//   - It reverses the order of the older x-death entries each time a message is dead-lettered.
//   - It appends to a publisher-supplied x-death header, whereas this package replaces that header.
//
// In both RabbitMQ versions, an x-death entry keeps the time of its first occurrence.
//
// RabbitMQ 4 differs in one way. When a message is routed by x-dead-letter-routing-key, RabbitMQ 4 keeps the unused
// CC header. This package removes the header.
package deadletter

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xslices"
)

// maxDeaths limits the number of x-death entries. There is one entry per queue and reason. The oldest entries are dropped, so that the
// headers do not grow too large for clients.
const maxDeaths = 100

// maxDeathBytes limits the size of x-death, by dropping the oldest entries. Each entry repeats the CC keys, so a huge CC header (possible
// if frame_max is raised above the default) could otherwise make the message too large for a Raft log entry.
const maxDeathBytes = 16 << 20

// Letter is a dead-lettered message, rewritten for publishing to the dead-letter exchange.
type Letter struct {
	Message queue.Message // the message to publish to the dead-letter exchange
	Keys    []string      // further routing keys: CC and BCC
	Deaths  []Death       // newest first
}

// Death is the x-death entry for one queue and reason.
type Death struct {
	Queue, Reason string
	entry         []byte // the encoded table, with its type tag
}

// Write returns a copy of m with updated dead-letter headers. The settings s belong to the source queue.
func Write(s *queue.Settings, reason queue.Reason, died time.Time, m *queue.Message) (*Letter, error) {
	p, err := wire.SplitProperties(m.Properties)
	if err != nil {
		return nil, err
	}
	cc := keysOf(p.Headers, "CC")
	deaths, previous := record(p.Headers, s, reason, died, m, cc)

	l := &Letter{Message: *m, Deaths: deaths}
	l.Message.Exchange, l.Message.TTL, l.Message.Died = s.DeadLetterExchange, queue.NoTTL, true
	l.Message.Extensions = m.Extensions.WithoutDue() // do not delay the dead letter: a scheduled message that a full queue refused still has its due time
	if n, moved := m.Extensions.DeathsSinceMove(); moved && (previous < 0 || previous >= int(n)) {
		l.Message.Extensions = l.Message.Extensions.WithDeathsSinceMove(min(n+1, maxDeaths))
	}
	xdeath.ClearMovedTo(&l.Message)
	p.Expiration = nil
	if s.HasDeadLetterKey {
		l.Message.RoutingKey, l.Message.Blind = s.DeadLetterKey, nil
		p.DropHeader("CC")
	} else {
		l.Keys = append(cc, m.Blind...)
	}
	p.Headers = headers(p.Headers, deaths, m, s, reason)
	l.Message.Properties, err = p.Join(make([]byte, 0, len(m.Properties)+512))
	return l, err
}

// record returns the updated x-death entries, newest first. previous is the former index of the entry for this queue and reason, or -1.
func record(headers []wire.Entry, s *queue.Settings, reason queue.Reason, died time.Time, m *queue.Message, cc []string) (deaths []Death, previous int) {
	var earlier []Death
	if m.Died { // keep x-death only if the broker wrote it, not if a publisher did (compatibility row G14)
		earlier = deathsIn(headers)
	}
	this := Death{Queue: s.Name, Reason: reason.String()}
	previous = slices.IndexFunc(earlier, func(d Death) bool { return d.Queue == this.Queue && d.Reason == this.Reason })
	if previous >= 0 {
		this.entry = incrementCount(earlier[previous].entry)
		earlier = slices.Delete(earlier, previous, previous+1)
	} else {
		this.entry = entry(&this, died, m, cc)
	}
	if format10.Is(m) {
		this.entry = format10.WithDeathTime(this.entry, died)
	}
	deaths = append([]Death{this}, earlier...)
	size := 0
	for i, d := range deaths {
		size += len(d.entry)
		if i == maxDeaths || (i > 0 && size > maxDeathBytes) {
			return deaths[:i], previous
		}
	}
	return deaths, previous
}

// entry encodes a new x-death entry as a table value (compatibility row J5).
func entry(d *Death, died time.Time, m *queue.Message, cc []string) []byte {
	var fields []wire.Entry
	text := func(key, value string) {
		fields = append(fields, wire.Entry{Key: key, Value: wire.AppendLongstr(nil, value)})
	}
	if m.TTL >= 0 {
		text("original-expiration", strconv.FormatInt(m.TTL.Milliseconds(), 10))
	}
	fields = append(fields, wire.Entry{Key: "count", Value: append([]byte{'l'}, 0, 0, 0, 0, 0, 0, 0, 1)})
	text("reason", d.Reason)
	text("queue", d.Queue)
	fields = append(fields, wire.Entry{Key: "time", Value: binary.BigEndian.AppendUint64([]byte{'T'}, uint64(died.Unix()))})
	text("exchange", m.Exchange)
	cc = cc[:min(len(cc), wire.ArrayEntriesMax-1)] // the routing key takes one place in the array
	keys := make([][]byte, 0, 1+len(cc))
	for _, key := range append([]string{wire.Shorten(m.RoutingKey)}, cc...) {
		keys = append(keys, wire.AppendLongstr(nil, key))
	}
	fields = append(fields, wire.Entry{Key: "routing-keys", Value: wire.JoinArray(nil, keys)})
	table, _ := wire.JoinTable([]byte{'F'}, fields) // cannot fail with seven short keys
	return table
}

// incrementCount returns a copy of an x-death entry with its count incremented.
func incrementCount(entry []byte) []byte {
	entry = slices.Clone(entry)
	fields, err := wire.SplitTable(entry[1:])
	if err != nil {
		return entry
	}
	if count := countField(fields); count != nil {
		binary.BigEndian.PutUint64(count, binary.BigEndian.Uint64(count)+1) // count points into entry
	}
	return entry
}

// deathsIn parses the entries of an x-death header that this package wrote.
func deathsIn(headers []wire.Entry) []Death {
	var deaths []Death
	for _, v := range arrayIn(headers, xDeath) {
		if v[0] != 'F' {
			continue
		}
		fields, err := wire.SplitTable(v[1:])
		if err != nil {
			continue
		}
		d := Death{entry: v}
		for _, f := range fields {
			switch f.Key {
			case "queue":
				d.Queue, _ = wire.Longstr(f.Value)
			case "reason":
				d.Reason, _ = wire.Longstr(f.Value)
			}
		}
		deaths = append(deaths, d)
	}
	return deaths
}

const xDeath = "x-death"

// headers adds the dead-lettering headers to old. As in RabbitMQ 4, the result is sorted by name and keeps only the
// first of any duplicates.
func headers(old []wire.Entry, deaths []Death, m *queue.Message, s *queue.Settings, reason queue.Reason) []wire.Entry {
	entries := xslices.Map(deaths, func(d Death) []byte { return d.entry })
	all := []wire.Entry{{Key: xDeath, Value: wire.JoinArray(nil, entries)}}
	addHeaders := func(which string) {
		for _, f := range [...]struct{ name, value string }{{"reason", reason.String()}, {"queue", s.Name}, {"exchange", m.Exchange}} {
			all = append(all, wire.Entry{Key: which + f.name, Value: wire.AppendLongstr(nil, f.value)})
		}
	}
	addHeaders("x-last-death-")
	if !m.Died {
		addHeaders("x-first-death-")
	}
	all = append(all, old...)
	slices.SortStableFunc(all, func(a, b wire.Entry) int { return cmp.Compare(a.Key, b.Key) })
	return slices.CompactFunc(all, func(a, b wire.Entry) bool { return a.Key == b.Key })
}

// arrayIn returns the values of an array header, or nil if the header is missing or not an array.
func arrayIn(headers []wire.Entry, name string) [][]byte {
	i := slices.IndexFunc(headers, func(e wire.Entry) bool { return e.Key == name })
	if i < 0 {
		return nil
	}
	values, err := wire.SplitArray(headers[i].Value)
	if err != nil {
		return nil
	}
	return values
}

// keysOf returns the strings in an array header, such as CC or BCC.
func keysOf(headers []wire.Entry, name string) []string {
	var keys []string
	for _, v := range arrayIn(headers, name) {
		if key, ok := wire.Longstr(v); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

func without(headers []wire.Entry, name string) []wire.Entry {
	return slices.DeleteFunc(headers, func(e wire.Entry) bool { return e.Key == name })
}

// Cycles reports whether sending the message to target would form a cycle. The Router skips such a target. A cycle exists if target has
// dead-lettered the message before, and since then no client has rejected the message and no operator has moved it.
func (l *Letter) Cycles(target string) bool {
	if l.Deaths[0].Reason == queue.Rejected.String() {
		return false
	}
	deaths := l.Deaths
	if n, moved := l.Message.Extensions.DeathsSinceMove(); moved {
		deaths = deaths[:min(int(n), len(deaths))]
	}
	for _, d := range deaths {
		switch {
		case d.Reason == queue.Rejected.String():
			return false
		case d.Queue == target:
			return true
		}
	}
	return false
}
