package routing

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/selector"
	"github.com/warrenmq/warren/broker/topology"
)

// headers routes by message headers. Each binding has a filter that tests the headers.
type headers struct {
	compile  func(*topology.Binding) filter
	bindings []headersBinding
	at       map[string]int // index in bindings, by binding identity
}

// filter reports whether a message with these headers matches a binding.
type filter func(topology.Arguments) bool

type headersBinding struct {
	identity string
	match    filter
	to       targets // a single destination
}

func newHeaders(compile func(*topology.Binding) filter) *headers {
	return &headers{compile: compile, at: make(map[string]int)}
}

func (h *headers) add(b *topology.Binding, to target) {
	hb := headersBinding{identity: b.Identity()}
	if _, ok := h.at[hb.identity]; ok {
		return
	}
	hb.match = h.compile(b)
	hb.to.add(to)
	h.at[hb.identity] = len(h.bindings)
	h.bindings = append(h.bindings, hb)
}

func (h *headers) remove(b *topology.Binding, _ target) {
	identity := b.Identity()
	i, ok := h.at[identity]
	if !ok {
		return
	}
	last := len(h.bindings) - 1
	h.bindings[i] = h.bindings[last]
	h.at[h.bindings[i].identity] = i
	delete(h.at, identity)
	h.bindings = slices.Delete(h.bindings, last, last+1)
}

func (h *headers) match(w *walk) {
	message := w.readHeaders()
	for i := range h.bindings {
		if b := &h.bindings[i]; b.match(message) {
			w.visit(&b.to)
		}
	}
}

// condition requires a header to equal value. If value is void, the header only has to be present.
type condition struct {
	header string
	value  any
}

// argumentFilter builds the filter for a headers exchange binding. If the binding has no conditions, x-match=all always matches and
// x-match=any never matches.
func argumentFilter(b *topology.Binding) filter {
	conditions, matchAny := conditionsOf(b)
	return func(message topology.Arguments) bool {
		for i := range conditions {
			if conditions[i].met(message) == matchAny {
				return matchAny
			}
		}
		return !matchAny
	}
}

// conditionsOf returns the conditions of a binding, and whether one of them is enough.
func conditionsOf(b *topology.Binding) (conditions []condition, matchAny bool) {
	var withX bool
	switch b.Arguments[topology.HeadersMatch] {
	case "any":
		matchAny = true
	case "any-with-x":
		matchAny, withX = true, true
	case "all-with-x":
		withX = true
	}
	for name, value := range b.Arguments {
		if name == topology.HeadersMatch || (!withX && strings.HasPrefix(name, "x-")) {
			continue
		}
		conditions = append(conditions, condition{name, value})
	}
	return conditions, matchAny
}

func (c *condition) met(message topology.Arguments) bool {
	value, ok := message[c.header]
	return ok && (c.value == nil || topology.SameValue(c.value, value))
}

// selectorFilter builds a header filter from the JMS selector of a binding on an x-jms-topic exchange.
func selectorFilter(b *topology.Binding) filter {
	e, err := b.Selector()
	if err != nil {
		panic("routing: topology accepted a binding with an invalid JMS selector: " + err.Error())
	}
	return func(headers topology.Arguments) bool { return selector.Matches(e, headers) }
}
