package routing

import (
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

func TestJMSTopicRoutesEachMessageByItsHeaders(t *testing.T) {
	f := newFixture(t)
	f.exchange("selectors", topology.JMSTopic, nil)
	f.link("amq.topic", "selectors", "prices")
	f.queue("q")
	high := topology.Arguments{topology.JMSSelector: `{'>',{'ident',<<"price">>},10}.`}
	f.bind("selectors", "q", "ignored", high)
	f.bind("selectors", "q", "ignored", topology.Arguments{topology.JMSSelector: `{'<',{'ident',<<"price">>},0}.`})
	cache := NewCache(f.table, "/")
	expect := func(price int32, want string) {
		t.Helper()
		r := cache.Route("amq.topic", "prices", nil, message{headers: topology.Arguments{"price": price}})
		if got := f.names(r.Queues); got != want {
			t.Errorf("price %d is routed to %q, want %q", price, got, want)
		}
	}
	expect(20, "q")
	expect(5, "")
	expect(-1, "q")
	f.unbind("selectors", "q", "ignored", high)
	expect(20, "")
	expect(-1, "q")
}
