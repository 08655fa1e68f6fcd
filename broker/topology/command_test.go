package topology

import (
	"bytes"
	"testing"
)

func TestChangesNothingPredictsApply(t *testing.T) {
	bound, unbound := bindQueue("x", "q", "k", nil), bindQueue("x", "q", "k", Arguments{"a": "b"})
	for _, c := range []Command{
		exchange("x", Direct), exchange("x", Fanout), exchange("new", Direct),
		durable("q", nil), exclusive("mine", "other"), durable("new", nil),
		bound, unbound, Unbind(bound), Unbind(unbound),
		DeleteExchange{VHost: "/", Name: "x"}, DeleteExchange{VHost: "/", Name: "missing"},
		DeleteQueue{VHost: "/", Name: "q"}, DeleteQueue{VHost: "/", Name: "q", ID: 99}, DeleteQueue{VHost: "/", Name: "missing"},
		DeleteOwned{Owner: "me"}, DeleteOwned{Owner: "other"}, DeleteOwned{},
	} {
		top := New()
		must(t, top, exchange("x", Direct), durable("q", nil), exclusive("mine", "me"), bound)
		before, predicted := top.AppendSnapshot(nil), top.ChangesNothing(c)
		_, err := top.Apply(c)
		if unchanged := bytes.Equal(before, top.AppendSnapshot(nil)); predicted != unchanged {
			t.Errorf("ChangesNothing(%+v) = %v, want %v (Apply returned %v)", c, predicted, unchanged, err)
		}
	}
}
