package topology

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// All releases must write the bindings of a snapshot in the same order.
func TestBindingsAreSortedBySourceAndIdentity(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	names := []string{"", "a", "b", "aa", strings.Repeat("z", 127), strings.Repeat("b", 128), strings.Repeat("a", 255)}
	tables := []Arguments{nil, {}, {"k": "v"}, {"k": int32(1)}, {"k": int64(1)}, {"a": nil, "b": nil}}
	name := func() string { return names[r.IntN(len(names))] }
	compare := func(a, b *Binding) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Identity(), b.Identity()))
	}
	same := func(a, b *Binding) bool { return compare(a, b) == 0 }
	x := newBindingIndex()
	var all []*Binding
	for range 2000 {
		all = append(all, x.put(&Binding{
			Source: name(), Destination: name(), ToExchange: r.IntN(2) == 0, RoutingKey: name(), Arguments: tables[r.IntN(len(tables))],
		}))
	}
	slices.SortFunc(all, compare)
	all = slices.CompactFunc(all, same)
	check := func(what string, got []*Binding, omit func(*Binding) bool) {
		if want := slices.DeleteFunc(slices.Clone(all), omit); !slices.EqualFunc(got, want, same) {
			t.Errorf("%s: got %d bindings, want %d in the order of source and identity", what, len(got), len(want))
		}
	}
	check("all", slices.Collect(x.all), func(*Binding) bool { return false })
	for _, name := range names {
		check("from "+name, slices.Collect(x.from(name)), func(b *Binding) bool { return b.Source != name })
		for _, e := range []end{{name, false}, {name, true}} {
			check(fmt.Sprint("to ", e), slices.Collect(x.to(e)), func(b *Binding) bool { return b.end() != e })
		}
	}
}

func TestPreparedSnapshotIgnoresLaterCommands(t *testing.T) {
	top, r := New(), rand.New(rand.NewPCG(2, 2))
	apply := func(c Command) {
		if _, err := top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	for round := range 10 {
		want, encode, concurrent := top.AppendSnapshot(nil), top.PrepareSnapshot(), make(chan []byte, 1)
		go func() { concurrent <- encode(nil) }()
		for range 500 {
			name := fmt.Sprint(r.IntN(1000))
			apply(DeclareQueue{Queue: Queue{VHost: "/", Name: name, Durable: true, Group: 1}})
			apply(Bind{Binding: Binding{VHost: "/", Source: "amq.direct", Destination: name, RoutingKey: fmt.Sprint(round)}})
			apply(DeleteQueue{VHost: "/", Name: fmt.Sprint(r.IntN(1000))})
		}
		apply(DeclareVHost{VHost: VHost{Name: fmt.Sprint(round)}})
		if !bytes.Equal(<-concurrent, want) || !bytes.Equal(encode(nil), want) {
			t.Fatalf("round %d: later commands changed the snapshot", round)
		}
		checkIndexes(t, top)
	}
}
