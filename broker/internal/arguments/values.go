// Package arguments prepares the arguments and policy definitions that clients send, before a node proposes them to the meta group.
//
// The state machine reads each value in only one form, and what it has stored must keep its meaning. This package therefore converts other
// forms of a value, such as "42" or " quorum", to the form that every release reads. It leaves a value that it cannot read unchanged, so
// that the error quotes what the client sent. It also finds mistyped argument names.
//
// The package is pure, and never modifies the maps that it is given.
package arguments

import (
	"maps"
	"strings"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// A converter returns the canonical form of a value. It returns false if the value is canonical already or cannot be read.
type converter func(v any) (any, bool)

// byType omits setting.Target: the name of an exchange or a routing key may really contain spaces, and removing them would send messages
// elsewhere.
var byType = map[setting.Type]converter{
	setting.Integer: integer, setting.Number: fractional, setting.Boolean: boolean,
	setting.Keyword: name, setting.Age: name, setting.Label: name, setting.Grouping: groupKey,
}

// ofExchanges lists the arguments that only exchanges have, without the prefix "x-".
var ofExchanges = map[string]converter{"recent-history-length": signedInteger, "delayed-type": name, "hash-header": name, "hash-property": name}

func integer(v any) (any, bool) {
	_, canonical := topology.Integer(v)
	n, err := typed.Integer(v)
	return n, err == nil && !canonical
}

func signedInteger(v any) (any, bool) {
	switch v.(type) {
	case uint8, uint16, uint32:
		return topology.Integer(v)
	}
	return integer(v)
}

func boolean(v any) (any, bool) {
	_, canonical := v.(bool)
	b, err := typed.Bool(v)
	return b, err == nil && !canonical
}

func name(v any) (any, bool) {
	text, err := typed.Name(v)
	return text, err == nil && text != "" && v != text
}

func groupKey(v any) (any, bool) {
	text, err := typed.Name(v)
	if source, header, ok := strings.Cut(text, ":"); ok {
		text = strings.TrimSpace(source) + ":" + strings.TrimSpace(header)
	}
	return text, err == nil && text != "" && v != text
}

// IsGroupKey reports whether v is a valid value of x-group-key in any form.
func IsGroupKey(v any) bool {
	text, _ := groupKey(v)
	return queue.GroupKey(text.(string)).Valid()
}

// Policy returns a policy definition with its values in canonical form.
func Policy(definition map[string]any) map[string]any {
	converted := maps.Clone(definition)
	for key, v := range definition {
		if canonical, changed := convert(key, v); changed {
			converted[key] = canonical
		}
	}
	return converted
}

func convert(key string, v any) (any, bool) {
	f := ofExchanges[strings.TrimPrefix(key, "x-")]
	// A lenient form that the state machine reads itself is kept, so that listings show it as declared.
	if s := setting.Named(key); s != nil && !(s.Values.Lenient && s.Values.Valid(v)) {
		f = byType[s.Values.Type]
	}
	if f == nil {
		return v, false
	}
	return f(v)
}

// Canonical returns the arguments of a queue or exchange declaration with their values in canonical form. If the object exists, stored holds
// its arguments. An earlier release may have stored a value in another form. Declaring that value again yields the stored form, so that the
// redeclaration is equivalent.
func (k Kind) Canonical(declared, stored topology.Arguments) topology.Arguments {
	converted, cloned := declared, false
	for _, key := range known[k] {
		v, ok := declared[key]
		if !ok || refusesText(key, v) {
			continue
		}
		canonical, changed := convert(key, v)
		if old, ok := stored[key]; ok && sameAsStored(old, v) {
			canonical, changed = old, !topology.SameValue(old, v)
		}
		if changed && !cloned {
			converted, cloned = maps.Clone(declared), true
		}
		if changed {
			converted[key] = canonical
		}
	}
	return converted
}

// sameAsStored reports whether a declared value repeats a stored one. A stored double counts as its number, because the state machine reads
// it as one. Stored text does not, because the state machine may be ignoring it.
func sameAsStored(stored, declared any) bool {
	if double, ok := stored.(float64); ok {
		n, err := typed.Float(declared)
		return err == nil && n == double
	}
	return topology.SameValue(stored, declared)
}

// refusesText reports whether v is text for an argument that must have a numeric type.
func refusesText(key string, v any) bool {
	if s := setting.OfArgument(key); s == nil || !s.Argument.RefusesText {
		return false
	}
	_, err := typed.Text(v)
	return err == nil
}
