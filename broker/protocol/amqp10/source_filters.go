package amqp10

import (
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// sourceFilter is a type of filter in a source's filter set.
type sourceFilter struct {
	name  wire10.Symbol // its descriptor
	code  uint64        // numeric descriptor, or 0 if there is none
	byKey bool          // if set, the client may omit the descriptor and use the name as the map key
	// apply receives the filter's value without the descriptor. If it returns an error, the link is refused.
	apply func(p *sourcePlan, value any) error
}

const (
	filterStreamOffset    = "rabbitmq:stream-offset-spec"
	filterStreamValues    = "rabbitmq:stream-filter"
	filterMatchUnfiltered = "rabbitmq:stream-match-unfiltered"
	filterConsumerName    = "warren:stream-consumer-name"
)

var sourceFilters = []sourceFilter{
	{name: filterStreamOffset, byKey: true, apply: applyStreamOffset},
	{name: filterStreamValues, byKey: true, apply: applyStreamValues},
	{name: filterMatchUnfiltered, byKey: true, apply: applyMatchUnfiltered},
	{name: filterConsumerName, byKey: true, apply: applyConsumerName},
	{name: "amqp:properties-filter", code: 0x173, apply: applyPropertiesFilter},
	{name: "amqp:application-properties-filter", code: 0x174, apply: applyApplicationPropertiesFilter},
	{name: "amqp:sql-filter", code: 0x120, apply: applySQLFilter},
	{name: "apache.org:selector-filter:string", code: 0x468C_0000_0004, apply: applySelector},
	{name: "apache.org:no-local-filter:list", code: 0x468C_0000_0003, apply: applyNoLocal},
}

// applyFilters applies the filters in the client's source and echoes them in the server's attach frame. It fails if any filter cannot be
// applied.
func (p *sourcePlan) applyFilters() error {
	var seen []*sourceFilter
	for _, entry := range p.link.attach.Source.Filter {
		if entry.Value == nil { // in AMQP 1.0, a null value means that the filter is absent
			continue
		}
		f, value := findFilter(entry)
		switch {
		case f == nil:
			return linkErrorf(wire10.NotImplemented, "filter '%.64v' is of an unsupported type; check its descriptor, or its name if it has no descriptor", entry.Key)
		case slices.Contains(seen, f):
			return linkErrorf(wire10.InvalidField, "the source has more than one filter of type '%s'", f.name)
		}
		if err := f.apply(p, value); err != nil {
			return err
		}
		seen = append(seen, f)
		p.answer.Filter = append(p.answer.Filter, entry)
	}
	return nil
}

// findFilter returns a filter's type and value. The type is nil for an unknown filter.
func findFilter(entry wire10.Entry) (*sourceFilter, any) {
	described, isDescribed := entry.Value.(wire10.Described)
	name, _ := typed.StringOrSymbol(entry.Key)
	code, _ := described.Descriptor.(uint64)
	if isDescribed {
		name, _ = typed.StringOrSymbol(described.Descriptor)
	}
	for i := range sourceFilters {
		switch f := &sourceFilters[i]; {
		case isDescribed && (name == string(f.name) || (code != 0 && code == f.code)):
			return f, described.Value
		case f.byKey && name == string(f.name):
			return f, entry.Value
		}
	}
	return nil, nil
}

func applyStreamOffset(p *sourcePlan, value any) error {
	var offset any
	text, textErr := typed.Name(value)
	if at, ok := value.(wire10.Timestamp); ok {
		offset = time.UnixMilli(int64(at))
	} else if isOffsetText(text) {
		offset = text
	} else if n, ok := integerValue(value); ok && n >= 0 && textErr != nil { // the text "10" could be an interval without its unit
		offset = n
	} else {
		return linkErrorf(wire10.InvalidField, "filter '%s' must be first, last, next, an interval such as 10m, an offset or a timestamp", filterStreamOffset)
	}
	p.options.Arguments["x-stream-offset"] = offset
	return nil
}

func isOffsetText(text string) bool {
	_, isInterval := policy.Age(text)
	return isInterval || text == "first" || text == "last" || text == "next"
}

func applyStreamValues(p *sourcePlan, value any) error {
	items := []any{value}
	switch v := value.(type) {
	case wire10.List:
		items = v
	case wire10.Array:
		items = v.Items
	}
	values := make([]any, len(items))
	for i, item := range items {
		var ok bool
		if values[i], ok = typed.StringOrSymbol(item); !ok {
			return linkErrorf(wire10.InvalidField, "filter '%s' must be a string or a list of strings", filterStreamValues)
		}
	}
	p.options.Arguments["x-stream-filter"] = values
	return nil
}

func applyMatchUnfiltered(p *sourcePlan, value any) error {
	match, err := typed.Bool(value)
	if err != nil {
		return linkErrorf(wire10.InvalidField, "filter '%s' must be a boolean", filterMatchUnfiltered)
	}
	p.options.Arguments["x-stream-match-unfiltered"] = match
	return nil
}

func applyConsumerName(p *sourcePlan, value any) error {
	name, ok := typed.StringOrSymbol(value)
	if !ok {
		return linkErrorf(wire10.InvalidField, "filter '%s' must be a string", filterConsumerName)
	}
	p.options.Arguments[core.StreamConsumerName] = name
	return nil
}

// integerValue reads a whole number in any form. Larger unsigned values are capped at math.MaxInt64.
func integerValue(value any) (int64, bool) {
	if n, ok := value.(uint64); ok {
		return int64(min(n, math.MaxInt64)), true
	}
	n, err := typed.Integer(value)
	return n, err == nil
}
