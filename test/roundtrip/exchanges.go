package roundtrip

import (
	"fmt"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const delayedExchange = "delayed"

// exchange describes an exchange and its dedicated queues. The queues have no limits, so their contents show exactly how the exchange
// routes.
type exchange struct {
	name, kind      string
	arguments       amqp.Table
	source          string // for an internal exchange, the exchange that routes messages to it; otherwise ""
	queues          []string
	bindings        []binding // bind and unbind operations, in order
	backlog, probes []message
}

type binding struct {
	queue, key string
	arguments  amqp.Table
	remove     bool
}

func (g *generator) addExchanges() {
	g.exchanges = []exchange{g.headersExchange(), g.hashExchange(), g.internalExchange()}
	if g.features == AllFeatures {
		g.exchanges = append(g.exchanges, g.delayedExchange())
	}
}

// newExchange returns an exchange with the given number of queues, deliberately listed in random order.
func (g *generator) newExchange(name, kind string, queues int) exchange {
	e := exchange{name: name, kind: kind}
	for _, i := range g.Perm(queues) {
		e.queues = append(e.queues, fmt.Sprint(name, i))
	}
	return e
}

func (g *generator) headersExchange() exchange {
	e := g.newExchange("headers", "headers", 3)
	for _, q := range append(slices.Clone(e.queues), e.queues[0]) {
		arguments := amqp.Table{"x-match": pick(g, "all", "any"), "value": pick(g, typedValues()...)}
		e.bindings = append(e.bindings, binding{queue: q, arguments: arguments})
	}
	for _, value := range typedValues() {
		m := g.probe(e.name, "")
		m.Headers["value"], m.Body = value, []byte(format(value))
		e.probes = append(e.probes, m)
	}
	return e
}

func (g *generator) hashExchange() exchange {
	e := g.newExchange("hash", pick(g, "x-consistent-hash", "x-consistent-hash", "x-modulus-hash"), 3+g.IntN(3))
	if e.kind == "x-consistent-hash" {
		e.arguments = pick(g, nil, nil, amqp.Table{"hash-header": "customer"})
	}
	for _, q := range e.queues {
		e.bindings = append(e.bindings, binding{queue: q, key: fmt.Sprint(1 + g.IntN(4))})
	}
	for _, i := range g.Perm(len(e.queues))[:g.IntN(3)] {
		b := e.bindings[i]
		e.bindings = append(e.bindings, binding{queue: b.queue, key: b.key, remove: true})
		if g.oneIn(2) {
			e.bindings = append(e.bindings, b)
		}
	}
	for range 4 {
		e.backlog = append(e.backlog, g.message(e.name, fmt.Sprint(g.IntN(1000))))
	}
	for range 16 {
		e.probes = append(e.probes, g.probe(e.name, fmt.Sprint(g.IntN(1000))))
	}
	for _, m := range slices.Concat(e.backlog, e.probes) {
		m.Headers["customer"] = "c" + m.key
	}
	return e
}

// internalExchange returns an internal exchange. Its type is either a standard type or x-federation-upstream.
func (g *generator) internalExchange() exchange {
	e := g.newExchange("internal", pick(g, "topic", "direct", "x-federation-upstream"), 1)
	e.source, e.bindings = "amq.fanout", []binding{{queue: e.queues[0], key: pick(g, "a.b", "a.*", "#")}}
	if e.kind == "x-federation-upstream" {
		e.arguments = amqp.Table{"x-max-hops": int64(1), "x-internal-purpose": "federation", "x-downstream-name": "downstream", "x-downstream-vhost": "/"}
	}
	for _, key := range []string{"a.b", "a.*", "#"} {
		e.backlog, e.probes = append(e.backlog, g.message(e.source, key)), append(e.probes, g.probe(e.source, key))
	}
	return e
}

func (g *generator) delayedExchange() exchange {
	e := g.newExchange(delayedExchange, "x-delayed-message", 1)
	e.arguments, e.bindings = amqp.Table{"x-delayed-type": "direct"}, []binding{{queue: e.queues[0], key: "bound"}}
	for range g.IntN(6) {
		m := g.message(e.name, "bound")
		m.due = pick(g, firstDue, lastDue, 24*time.Hour)
		e.backlog = append(e.backlog, m)
	}
	e.probes = []message{g.probe(e.name, "bound"), g.probe(e.name, "unbound")}
	return e
}
