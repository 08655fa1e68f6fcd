package topology

import (
	"errors"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/selector"
	"github.com/warrenmq/warren/broker/selector/erlang"
)

func (t *Topology) bind(c Bind) (Result, error) {
	b := c.Binding
	v, x, err := t.bindingEnds(&b)
	if err != nil {
		return Result{}, err
	}
	if x == nil {
		return Result{}, notFound(exchangeNamed(b.VHost, b.Source))
	}
	if !v.has(b.end()) {
		return Result{}, notFound(b.destination())
	}
	if err := t.checkBindingOfAnyLength(v, x, b); err != nil {
		return Result{}, err
	}
	if err := v.checkOwner(&b, c.Connection); err != nil {
		return Result{}, err
	}
	if v.bindings.find(&b) != nil {
		return Result{}, nil
	}
	t.serial++
	b.Serial = t.serial
	return Result{Created: true, Changes: []Change{v.bindingChange(BindingAdded, v.link(b))}}, nil
}

func (t *Topology) unbind(c Unbind) (Result, error) {
	b := c.Binding
	v, _, err := t.bindingEnds(&b)
	if err != nil {
		return Result{}, err
	}
	old := v.bindings.find(&b)
	if old == nil {
		return Result{}, nil
	}
	if err := v.checkOwner(old, c.Connection); err != nil {
		return Result{}, err
	}
	sources, changes := v.removeBindings(slices.Values([]*Binding{old}), nil)
	return Result{Changes: t.autoDelete(v, sources, changes)}, nil
}

// bindingEnds returns a binding's vhost and source exchange. It rejects a binding that involves the default exchange.
func (t *Topology) bindingEnds(b *Binding) (*vhost, *Exchange, error) {
	v, err := t.vhost(b.VHost)
	if err != nil {
		return nil, nil, err
	}
	if !b.ToExchange && IsReplyQueue(b.Destination) {
		return nil, nil, refuse(ErrAccessRefused, "cannot bind or unbind to a volatile (direct reply-to) queue")
	}
	if b.ToExchange {
		if err := checkNotDefault(b.Destination); err != nil {
			return nil, nil, err
		}
	}
	if err := checkNotDefault(b.Source); err != nil {
		return nil, nil, err
	}
	return v, v.exchanges[b.Source], nil
}

func (b *Binding) end() end { return end{b.Destination, b.ToExchange} }

func (b *Binding) destination() resource {
	if b.ToExchange {
		return exchangeNamed(b.VHost, b.Destination)
	}
	return queueNamed(b.VHost, b.Destination)
}

// Identity returns a key that is unique among the bindings of one source exchange. Listings are sorted by this key.
func (b *Binding) Identity() string {
	w := writer{}
	w.bool(b.ToExchange)
	w.string(b.Destination)
	w.string(b.RoutingKey)
	w.table(b.Arguments)
	return string(w.buf)
}

func (v *vhost) has(e end) bool {
	if e.exchange {
		return v.exchanges[e.name] != nil
	}
	return v.queues[e.name] != nil
}

func (v *vhost) checkOwner(b *Binding, connection string) error {
	if b.ToExchange {
		return nil
	}
	return CheckExclusive(v.queues[b.Destination], connection)
}

// link stores a binding whose source and destination exist. The stored binding shares their names, to save memory.
func (v *vhost) link(b Binding) *Binding {
	b.VHost, b.Source = v.name, v.exchanges[b.Source].Name
	if b.ToExchange {
		b.Destination = v.exchanges[b.Destination].Name
	} else {
		b.Destination = v.queues[b.Destination].Name
	}
	if b.RoutingKey == b.Destination {
		b.RoutingKey = b.Destination
	}
	v.edits++
	return v.bindings.put(&b)
}

// removeBindings removes bs and returns their source exchanges, in order and without duplicates.
func (v *vhost) removeBindings(bs iter.Seq[*Binding], changes []Change) ([]string, []Change) {
	var sources []string
	for _, b := range slices.Collect(bs) { // collected first, because the index must not change during an iteration
		v.edits++
		v.bindings.remove(b)
		changes = append(changes, v.bindingChange(BindingRemoved, b))
		if len(sources) == 0 || sources[len(sources)-1] != b.Source { // bindings are sorted by source, so duplicates are adjacent
			sources = append(sources, b.Source)
		}
	}
	return sources, changes
}

func (v *vhost) bindingChange(kind ChangeKind, b *Binding) Change {
	c := Change{Kind: kind, VHost: v.name, Binding: b}
	if !b.ToExchange {
		c.Queue = v.queues[b.Destination]
	}
	return c
}

// MaxTopicKey is the length limit of a routing key or binding key for a topic exchange, from level 4. It fits every MQTT topic, including
// the 2 bytes that mqtt.sparkplug adds.
const MaxTopicKey = math.MaxUint16 + 2

// checkBindingOfAnyLength is like vhost.checkBinding, but allows the long binding keys of MQTT subscriptions.
func (t *Topology) checkBindingOfAnyLength(v *vhost, x *Exchange, b Binding) error {
	key := b.RoutingKey
	if len(key) <= maxName || len(key) > MaxTopicKey || x.RoutingType() != Topic || t.level < level.Fourth {
		return v.checkBinding(x, &b)
	}
	b.RoutingKey = ""
	if err := v.checkBinding(x, &b); err != nil {
		return err
	}
	if strings.HasPrefix(key, "#.") || strings.Contains(key, ".#.") { // a match would take time quadratic in the number of words
		return refuse(ErrPreconditionFailed, "Topic binding key of %d bytes has '#' before its last word, which only a key of up to %d bytes may", len(key), maxName)
	}
	return nil
}

// CoveringKey returns a binding key of at most 255 bytes that matches every routing key that the given topic binding key matches.
func CoveringKey(key string) string {
	if len(key) <= maxName {
		return key
	}
	words := key[:maxName-len("#")]
	if i := strings.IndexByte(words, '#'); i >= 0 { // stay within the limit on # wildcards
		words = words[:i]
	}
	return words[:strings.LastIndexByte(words, '.')+1] + "#"
}

// JMSSelector is the binding argument that holds the selector for an x-jms-topic exchange.
const JMSSelector = "rjms_erlang_selector"

// Selector parses the selector of a binding. It succeeds for every stored binding of an x-jms-topic exchange.
func (b *Binding) Selector() (selector.Expr, error) {
	text, ok := b.Arguments[JMSSelector].(string)
	if !ok {
		return nil, errors.New("the argument is missing or not a string")
	}
	return erlang.Parse(text)
}

func checkSelector(b *Binding) error {
	if _, err := b.Selector(); err != nil {
		return refuse(ErrPreconditionFailed, "invalid JMS selector in binding argument '%s': %v", JMSSelector, err)
	}
	return nil
}
