// Package filter decides whether a stored message is meant for a consumer. It evaluates JMS selectors (x-filter) and
// RabbitMQ's stream filters (x-stream-filter) on the encoded properties, and decodes only the values that they name.
//
// A name in a selector refers to the header of that name. If the message has no such header, a JMS or AMQP property
// name refers to the property. A name in double quotes is always a header, and amqp.NAME is always a property.
//
// A Set holds the filters of an AMQP 1.0 consumer, which use the names of that protocol.
//
// The package is pure. A result depends on nothing but the message, unless a SQL filter calls UTC().
package filter

import (
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/selector"
	"github.com/warrenmq/warren/broker/selector/jms"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xmaps"
)

// The cost of filtering ("work") is counted in steps. A step takes a few nanoseconds at most.
const (
	// PassWork is the number of filtering steps that a queue may use before it yields to the other queues of its group.
	PassWork = 512 << 10
	// MessageWork is the cost, in steps, of finding a message and reading it from memory.
	MessageWork = 256
	// conversionWork is the cost, in steps, of converting one byte of an AMQP 1.0 message's properties.
	conversionWork = 8
)

// StreamValueHeader is the header that a stream filter looks at.
const StreamValueHeader = "x-stream-filter-value"

// Stream is a stream filter: it selects messages by their StreamValueHeader.
type Stream struct {
	Values     []string
	Unfiltered bool // also select messages whose StreamValueHeader is missing, empty or not a string
}

// Filter is a compiled filter. It is not safe for concurrent use.
type Filter struct {
	expr   selector.Expr
	size   int // length of the selector text; an upper bound on the number of operations
	fields *selector.Fields
	names  []source // the source of each name in the selector, by field index

	headers  map[string]int // maps each needed header to its index in Filter.encoded
	encoded  [][]byte       // values of the needed headers in the current message; nil if absent
	needed   wire.PropertyFlags
	property [16][]byte // the needed properties of the current message, by slot; nil if absent

	streamValues map[string]bool // nil without a stream filter
	unfiltered   bool

	set *compiledSet // an AMQP 1.0 consumer's filters, used instead of expr; nil for other protocols
}

// source identifies the header or property behind a name in a selector.
type source struct {
	header   int       // index in Filter.encoded, or noHeader
	property *property // used if the header is absent; may be nil
}

const noHeader = -1

// Compile compiles a JMS selector. The error is a *jms.Error.
func Compile(text string) (*Filter, error) { return CompileWithStream(text, nil) }

// CompileWithStream compiles a selector and an optional stream filter into one Filter. A message must match both.
func CompileWithStream(text string, stream *Stream) (*Filter, error) {
	parsed, err := jms.Parse(text)
	if err != nil {
		return nil, err
	}
	f := &Filter{expr: parsed.Expr, size: len(text), fields: selector.NewFields(len(parsed.Names)), headers: make(map[string]int)}
	if stream != nil {
		f.needHeader(StreamValueHeader) // added first, so its index in f.encoded is 0
		f.streamValues, f.unfiltered = xmaps.SetOf(stream.Values), stream.Unfiltered
	}
	for _, name := range parsed.Names {
		p, only := propertyNamed(name)
		s := source{header: noHeader, property: p}
		if !only {
			s.header = f.needHeader(name.Text)
		}
		if p != nil {
			f.needed |= p.flag
		}
		f.names = append(f.names, s)
	}
	f.encoded = make([][]byte, len(f.headers))
	return f, nil
}

func (f *Filter) needHeader(name string) int {
	f.needed |= wire.HasHeaders
	i, ok := f.headers[name]
	if !ok {
		i = len(f.headers)
		f.headers[name] = i
	}
	return i
}

// Match reports whether the filter selects m, and the cost of the evaluation in steps (see PassWork). It keeps no reference to m.
func (f *Filter) Match(m *queue.Message) (ok bool, work int) { return f.MatchEntry(m, nil) }

// MatchEntry is like Match, for a message that a stream client may have published with a filter value. A value that is not empty takes
// the place of the StreamValueHeader.
func (f *Filter) MatchEntry(m *queue.Message, value []byte) (ok bool, work int) {
	ok, work = true, MessageWork
	if f.set == nil || f.streamValues != nil {
		ok, work = f.matchProperties(m, value)
	}
	if !ok || f.set == nil {
		return ok, work
	}
	ok, steps := f.set.match(m)
	return ok, work + steps
}

// matchProperties evaluates x-filter and the stream filter.
func (f *Filter) matchProperties(m *queue.Message, value []byte) (ok bool, work int) {
	work = MessageWork
	if len(m.Extensions) > 0 && format10.Is(m) {
		work += conversionWork * len(m.Extensions)
	}
	work += f.locate(format10.Properties091(m))
	if f.matchesStream(value) {
		for i, s := range f.names {
			if s.header != noHeader && f.encoded[s.header] != nil {
				setHeader(f.fields, i, f.encoded[s.header])
			} else if s.property != nil {
				s.property.set(f.fields, i, m, f.property[slot(s.property.flag)])
			}
		}
		var steps int
		ok, steps = f.fields.Matches(f.expr)
		work += f.size + steps
	}
	clear(f.encoded)
	clear(f.property[:])
	return ok, work
}

// locate finds the encoded values that the filter needs, and returns the number of header bytes scanned.
func (f *Filter) locate(properties []byte) (work int) {
	left := f.needed
	for flag, value := range wire.PropertyValues(properties) {
		if left&flag != 0 {
			f.property[slot(flag)] = value
		}
		left &^= flag
		if left == 0 {
			break
		}
	}
	missing := len(f.encoded)
	for key, value := range wire.Entries(f.property[slot(wire.HasHeaders)]) {
		work += len(key) + len(value)
		if i, ok := f.headers[string(key)]; ok && f.encoded[i] == nil { // if a key is repeated, the first value wins
			f.encoded[i] = value
			missing--
			if missing == 0 {
				break
			}
		}
	}
	return work
}

func (f *Filter) matchesStream(entryValue []byte) bool {
	if f.streamValues == nil {
		return true
	}
	if len(entryValue) > 0 {
		return f.streamValues[string(entryValue)]
	}
	value, ok := stringHeader(f.encoded[0])
	return (ok && f.streamValues[value]) || (value == "" && f.unfiltered)
}
