package explain

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/xslices"
)

// miss is the reason why a binding does not match. Only the listed misses are formatted.
type miss struct {
	near   bool // the binding probably was meant to match
	format string
	args   []any
}

// unmatched lists the bindings of x that are not in matched, with near misses first.
func unmatched(x *exchange, in *input, matched []int) []RouteBinding {
	if len(matched) == len(x.bindings) {
		return []RouteBinding{}
	}
	near, far := []RouteBinding{}, []RouteBinding{}
	why := missFinder(x, in)
	for i, b := range x.bindings {
		if _, ok := slices.BinarySearch(matched, i); ok {
			continue
		}
		m, list := why(i, b), &far
		if m.near {
			list = &near
		}
		if len(*list) < maxUnmatched {
			shown := showBinding(b)
			shown.Reason, shown.NearMiss = fmt.Sprintf(m.format, m.args...), m.near
			*list = append(*list, shown)
		}
	}
	all := append(near, far...)
	return all[:min(len(all), maxUnmatched)]
}

// missFinder returns a function that finds the reason why binding i of x does not match.
func missFinder(x *exchange, in *input) func(i int, b *topology.Binding) miss {
	var reason string
	switch x.RoutingType() {
	case topology.Direct, topology.Topic:
		return newKeyMisses(x, in).find
	case topology.Headers:
		return newHeaderMisses(in.headers).find
	case topology.JMSTopic:
		reason = "the binding's selector does not select the message's headers"
	case topology.ConsistentHash, topology.ModulusHash:
		reason = "the hash of " + hashed(x) + " selects another binding"
	case topology.LocalRandom:
		reason = "an x-local-random exchange routes only to queues"
	case topology.FederationUpstream:
		reason = "the message has reached the federation link's hop limit, or has already passed the downstream virtual host"
	}
	return func(int, *topology.Binding) miss { return miss{format: "%s", args: []any{reason}} }
}

func hashed(x *exchange) string {
	if x.RoutingType() == topology.ConsistentHash {
		if name, _ := x.Arguments[topology.HashHeader].(string); name != "" {
			return "header " + quote(name)
		}
		if name, _ := x.Arguments[topology.HashProperty].(string); name != "" {
			return "property " + quote(name)
		}
	}
	return "the routing key"
}

// keyMisses finds the reasons for a direct or topic exchange.
type keyMisses struct {
	topic     bool
	temporary bool // the routing key is a temporary JMS topic
	keys      []string
	asTopic   []int // the bindings that would match on an ordinary topic exchange
	anyCase   []int // the bindings that would match there if case and surrounding spaces did not matter
}

func newKeyMisses(x *exchange, in *input) *keyMisses {
	keys := in.keys()
	return &keyMisses{
		topic: x.RoutingType() == topology.Topic, temporary: x.Name == jmstopic.Exchange && slices.ContainsFunc(keys, jmstopic.IsTemporary), keys: keys,
		asTopic: matchPatterns(x.bindings, keys, func(s string) string { return s }), anyCase: matchPatterns(x.bindings, keys, fold),
	}
}

func fold(s string) string { return strings.ToLower(strings.TrimSpace(s)) }

// matchPatterns returns the indexes of the bindings with wildcards that match on a topic exchange, after all keys have been converted.
func matchPatterns(bindings []*topology.Binding, keys []string, convert func(string) string) (found []int) {
	var patterns []*topology.Binding
	var indexes []int
	for i, b := range bindings {
		if strings.ContainsAny(b.RoutingKey, "*#") {
			patterns, indexes = append(patterns, &topology.Binding{RoutingKey: convert(b.RoutingKey)}), append(indexes, i)
		}
	}
	converted := xslices.Map(keys, convert)
	probe := routing.NewProbe(&topology.Exchange{Name: "patterns", Type: topology.Topic}, patterns)
	for _, i := range probe.Match(converted[0], converted[1:], nil, false).Bindings {
		found = append(found, indexes[i])
	}
	return found
}

func (k *keyMisses) find(i int, b *topology.Binding) miss {
	_, asTopic := slices.BinarySearch(k.asTopic, i)
	_, anyCase := slices.BinarySearch(k.anyCase, i)
	switch {
	case k.temporary && (asTopic || slices.Contains(k.keys, b.RoutingKey)):
		return miss{near: true, format: "only JMS subscriptions get the messages of a temporary topic"}
	case !k.topic && anyCase:
		return miss{near: true, format: "a direct exchange treats * and # as ordinary characters; wildcards need a topic exchange"}
	case anyCase:
		return miss{near: true, format: "the pattern differs from the routing key only in case or surrounding spaces"}
	}
	for _, key := range k.keys {
		if difference := similarity(b.RoutingKey, key); difference != "" {
			return miss{true, "the binding key differs from %q %s", []any{clip(key), difference}}
		}
	}
	if !k.topic {
		return miss{format: "the binding key is not equal to the routing key"}
	}
	return patternMiss(b.RoutingKey, k.keys[0])
}

// patternMiss recognizes common mistakes in a topic pattern that does not match key.
func patternMiss(pattern, key string) miss {
	for word := range strings.SplitSeq(pattern, ".") {
		if len(word) > 1 && strings.ContainsAny(word, "*#") {
			return miss{true, "* and # are wildcards only as whole words between dots, so %q is matched literally", []any{clip(word)}}
		}
	}
	prefix, _, star := strings.Cut(pattern, "*")
	want, got := strings.Count(pattern, ".")+1, strings.Count(key, ".")+1
	switch {
	case pattern == "":
		return miss{format: "an empty pattern matches only an empty routing key; # matches every key"}
	case star && want != got && !strings.Contains(pattern, "#") && strings.HasPrefix(key+".", prefix):
		return miss{true, "the pattern has %d words, but the routing key has %d; * matches exactly one word, and # any number", []any{want, got}}
	}
	return miss{format: "the pattern does not match the routing key"}
}

// similarity describes a small difference between two unequal names. It returns "" if the difference is larger.
func similarity(a, b string) string {
	switch {
	case strings.EqualFold(a, b):
		return "only in case"
	case strings.EqualFold(strings.TrimSpace(a), strings.TrimSpace(b)):
		return "in surrounding spaces"
	case min(len(a), len(b)) < 4: // most short names differ in few characters
		return ""
	}
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	switch {
	case len(a) <= 1 && len(b) <= 1:
		return "in one character"
	case len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]:
		return "in the order of two characters"
	}
	return ""
}

// headerMisses finds the reasons for a headers exchange.
type headerMisses struct {
	headers topology.Arguments
	names   map[string]string // the headers' names by their folded form
	texts   map[string]string // the headers' values as folded text
}

func newHeaderMisses(headers topology.Arguments) *headerMisses {
	h := &headerMisses{headers: headers, names: make(map[string]string), texts: make(map[string]string)}
	for name, value := range headers {
		h.names[fold(name)], h.texts[name] = max(name, h.names[fold(name)]), foldValue(value)
	}
	return h
}

func foldValue(v any) string {
	if b, ok := v.([]byte); ok {
		v = string(b)
	}
	return fold(fmt.Sprint(v))
}

// find returns the first near miss among the unmet conditions, or else the first unmet condition.
func (h *headerMisses) find(_ int, b *topology.Binding) miss {
	unmet := routing.UnmetHeaders(b, h.headers)
	if len(unmet) == 0 {
		return miss{near: true, format: "x-match is any, but the binding has no condition; arguments that begin with x- count only with any-with-x"}
	}
	for _, name := range unmet {
		if m := h.condition(name, b.Arguments[name]); m.near {
			return m
		}
	}
	return h.condition(unmet[0], b.Arguments[unmet[0]])
}

func (h *headerMisses) condition(name string, want any) miss {
	got, present := h.headers[name]
	similar, hasSimilar := h.names[fold(name)]
	switch {
	case !present && hasSimilar:
		return miss{true, "the binding needs header %q, but the message spells it %q", []any{name, similar}}
	case !present:
		return miss{false, "the message has no header %q", []any{name}}
	}
	near := h.texts[name] == foldValue(want)
	if near && topology.FieldType(got) != topology.FieldType(want) {
		return miss{true, "header %q has the wrong type: the message has %v, but the binding needs %v", []any{name, typedValue{got}, typedValue{want}}}
	}
	return miss{near, "header %q is %v, but the binding needs %v", []any{name, typedValue{got}, typedValue{want}}}
}

// typedValue prints a header value with its type.
type typedValue struct{ value any }

func (v typedValue) String() string {
	if n, ok := topology.Integer(v.value); ok {
		return fmt.Sprintf("the integer %d", n)
	}
	switch value := v.value.(type) {
	case string:
		return "the string " + quote(value)
	case []byte:
		return "the string " + quote(string(value))
	case bool:
		return fmt.Sprintf("the boolean %t", value)
	case float32, float64:
		return fmt.Sprintf("the floating-point number %v", value)
	}
	return fmt.Sprintf("the %s %s", topology.FieldType(v.value), clip(typed.Quote(v.value)))
}

// clip shortens a long text for use in a sentence.
func clip(s string) string {
	const most = 255
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "..."
}

func quote(s string) string { return strconv.Quote(clip(s)) }
