package topology

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func applyEncoded(t *testing.T, top *Topology, c Command) Result {
	t.Helper()
	decoded, err := DecodeCommand(EncodeCommand(c))
	if err != nil {
		t.Fatal(err)
	}
	r, err := top.Apply(decoded)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestReorderingBindingsLeavesUnlistedOnesInPlace(t *testing.T) {
	top, rng := New(), rand.New(rand.NewPCG(1, 2))
	applyEncoded(t, top, DeclareExchange{Exchange: Exchange{VHost: "/", Name: "x", Type: ConsistentHash, AutoDelete: true}})
	var model []Binding
	for i := range 8 {
		model = append(model, Binding{VHost: "/", Source: "x", Destination: "amq.topic", ToExchange: true, RoutingKey: strconv.Itoa(i + 1)})
		applyEncoded(t, top, Bind{Binding: model[i]})
	}
	for round := range 200 {
		c, positions := OrderBindings{VHost: "/"}, rng.Perm(8)[:rng.IntN(9)]
		for _, at := range positions {
			c.Bindings = append(c.Bindings, model[at])
		}
		slices.Sort(positions)
		for i, at := range positions {
			model[at] = c.Bindings[i]
		}
		ordered := top.Ordered(c)
		changes := applyEncoded(t, top, c).Changes
		got := slices.SortedFunc(top.EachBindingFrom("/", "x"), func(a, b *Binding) int { return cmp.Compare(a.Serial, b.Serial) })
		if ordered != (len(changes) == 0) || !slices.EqualFunc(got, model, func(a *Binding, b Binding) bool { return a.RoutingKey == b.RoutingKey }) {
			t.Fatalf("round %d: %d changes do not give the order %v", round, len(changes), model)
		}
	}
	for _, invalid := range [][]Binding{{model[0], model[0]}, {{Source: "missing"}}} {
		if _, err := top.Apply(OrderBindings{"/", invalid}); err == nil {
			t.Errorf("%v was accepted", invalid)
		}
	}
	top.SetLevel(level.Third)
	if _, err := top.Apply(OrderBindings{"/", model}); err == nil {
		t.Error("level 3 accepted the command")
	}
}

func TestLegacyDeclarationIgnoresDeduplicationArguments(t *testing.T) {
	top, args := New(), Arguments{"x-message-deduplication": true, "x-cache-size": "invalid", "x-group-key": int64(1)}
	q := applyEncoded(t, top, DeclareQueue{Queue: Queue{VHost: "/", Name: "q", Arguments: args}, Legacy: true}).Queue
	x := applyEncoded(t, top, DeclareExchange{Exchange: Exchange{VHost: "/", Name: "x", Type: Direct, Arguments: args}, Legacy: true}).Exchange
	if top.Deduplication(q).Enabled() || x.Deduplication().Enabled() || !q.HasLegacyArguments() || !x.HasLegacyArguments() {
		t.Errorf("got %+v and %+v", q, x)
	}
}
