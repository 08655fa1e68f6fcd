package topology

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestPartitionsAreBoundAllOrNone(t *testing.T) {
	var bound, refused int
	for seed := range uint64(200) {
		top, r := New(), rand.New(rand.NewPCG(seed, 1))
		pick := func(names ...string) string { return names[r.IntN(len(names))] }
		for _, name := range []string{"p", "q", "r"} {
			applyEncoded(t, top, DeclareQueue{Queue: CreateSuperStream{VHost: "/", Arguments: Arguments{queueType: stream}}.Queue(Partition{name, "", 1})})
		}
		for range 5 {
			x := Exchange{VHost: "/", Name: pick("x", "y"), Type: pick(Direct, Direct, Direct, Topic), Durable: true, AutoDelete: r.IntN(4) == 0}
			c, before := BindPartitions{Declare: DeclareExchange{Exchange: x, Max: 100}}, top.AppendSnapshot(nil)
			for range r.IntN(4) {
				c.Bindings = append(c.Bindings, Binding{VHost: "/", Source: x.Name, Destination: pick("p", "q", "r", "missing"), RoutingKey: pick("0", "1")})
			}
			if decoded, err := DecodeCommand(EncodeCommand(c)); err != nil || !reflect.DeepEqual(decoded, c) {
				t.Fatalf("seed %d: %+v is decoded as %+v, %v", seed, c, decoded, err)
			}
			result, err := top.Apply(c)
			if err != nil {
				if refused++; !bytes.Equal(before, top.AppendSnapshot(nil)) || len(result.Changes) > 0 {
					t.Fatalf("seed %d: %+v was refused with %v, but has changed the definitions", seed, c, err)
				}
			} else if bound++; top.Exchange("/", x.Name) == nil || slices.ContainsFunc(c.Bindings, func(b Binding) bool { return !top.Bound(&b) }) {
				t.Fatalf("seed %d: a part of %+v is missing", seed, c)
			}
		}
	}
	if bound < 100 || refused < 100 {
		t.Errorf("%d commands were applied and %d refused, want at least 100 of each", bound, refused)
	}
}

func TestBindPartitionsNeedsLevel5(t *testing.T) {
	top := New()
	top.SetLevel(level.Fourth)
	if _, err := top.Apply(BindPartitions{Declare: DeclareExchange{Exchange: Exchange{VHost: "/", Name: "x", Type: Direct}}}); err == nil {
		t.Error("the command was applied at level 4")
	}
}
