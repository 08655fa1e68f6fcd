package topology

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestLongBindingKeysNeedATopicExchangeAndLevel4(t *testing.T) {
	for _, tc := range []struct {
		level    uint64
		exchange string
		bytes    int
		ok       bool
	}{
		{level.Fourth, "amq.topic", MaxTopicKey, true}, {level.Fourth, "amq.topic", MaxTopicKey + 1, false},
		{level.Fourth, "amq.direct", 256, false}, {level.Third, "amq.topic", 256, false},
	} {
		top := New()
		top.SetLevel(tc.level)
		if _, err := top.Apply(DeclareVHost{VHost: VHost{Name: "v"}}); err != nil {
			t.Fatal(err)
		}
		b := Binding{VHost: "v", Source: tc.exchange, Destination: "amq.fanout", ToExchange: true, RoutingKey: strings.Repeat("k", tc.bytes)}
		if _, err := top.Apply(Bind{Binding: b}); (err == nil) != tc.ok {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}

func TestCoveringKey(t *testing.T) {
	long := strings.Repeat("x", 252)
	for key, want := range map[string]string{
		"a.b": "a.b", long + "xxxx": "#", "a.*." + long: "a.*.#", long + "x.yz": long + "x.#", "a.#.b.#." + long: "a.#",
	} {
		if got := CoveringKey(key); got != want {
			t.Errorf("got %q for %q, want %q", got, key, want)
		}
	}
}

func TestALongBindingKeyCanHaveAHashOnlyAtItsEnd(t *testing.T) {
	top := New()
	top.SetLevel(level.Fourth)
	if _, err := top.Apply(DeclareVHost{VHost: VHost{Name: "v"}}); err != nil {
		t.Fatal(err)
	}
	words := strings.Repeat("a.", 200)
	for key, ok := range map[string]bool{words + "#": true, words + "a#.#b": true, "#." + words: false, words + "#.a": false, words + "#.#": false} {
		b := Binding{VHost: "v", Source: "amq.topic", Destination: "amq.fanout", ToExchange: true, RoutingKey: key}
		if _, err := top.Apply(Bind{Binding: b}); (err == nil) != ok {
			t.Errorf("%s: got error %v, want success: %t", strings.Replace(key, words, "<words>.", 1), err, ok)
		}
	}
}
