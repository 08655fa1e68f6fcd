package xmpp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

func TestCommands(t *testing.T) {
	run(t, func(r *rig) {
		r.Allow("^[^a]|@", "^[^a]|@", "^[^a]|@") // deny access to the amq.* exchanges
		s := r.connect()
		for _, c := range [][]string{
			{"help", "exchange.declare EXCHANGE"},
			{" ", "<bad-request"},
			{"bind x", "<bad-request"},
			{"exchange.declare x -type", "<bad-request"},
			{"exchange.declare x -type nonsense", "type='error'|nonsense"},
			{"exchange.declare abc", "<forbidden"},
			{`exchange.declare My\20news -type topic -transient`, `Declared \4dy\20news@gw (topic)`},
			{"exchange.declare x", "Declared x@gw (fanout)"},
			{"list", "<body>Exchanges: 2\n" + `\4dy\20news@gw (topic)` + "\nx@gw (fanout)<"},
			{"list amq.topic", "<forbidden"},
			{"bind amq.topic " + alice, "<forbidden"},
			{"bind x eve@example.com", "<forbidden|xmpp.allow_senders"},
			{"bind x a@b@c", "<jid-malformed"},
			{"bind x Alice@example.org/pc k1", "type='subscribe' from='x@gw' to='" + alice, "Bound " + alice + " to x@gw/k1"},
			{"bind x " + alice + " k2", "type='subscribe'", "Bound"},
			{"unbind x " + alice + " k1", "Unbound"},
			{"list x", "Subscriptions: 1\n" + alice + ` "k2"`},
			{"exchange.delete x", "'unavailable'", "'unsubscribed'", "'unsubscribe'", "Deleted x@gw"},
			{"list x", "<item-not-found"},
		} {
			s.say("admin@example.org/pc", "gw", c[0])
			s.expect(c[1:]...)
		}
		if r.Queue("/", alice) != nil {
			r.t.Error("the queue has outlived its last binding")
		}
	})
}

// After a reconnect, the gateway must repeat an unapproved subscription request instead of sending a presence probe. The probe would get
// the reply "unsubscribed", which would make the gateway delete the user's queue.
func TestUnapprovedSubscriptionIsRequestedAgainAfterReconnect(t *testing.T) {
	run(t, func(r *rig) {
		s := r.connect()
		s.say("admin@example.org", "gw", "bind amq.direct "+alice+" k")
		s.nc.Close()
		s = r.connect()
		s.expect("type='subscribe'")
		s.subscribe(alice, "amq.direct@gw")
		s.say("admin@example.org", "gw", "list amq.direct")
		s.expect("Subscriptions: 1")
	})
}

func TestDiscovery(t *testing.T) {
	run(t, func(r *rig) {
		r.Allow("^$", "fanout", "^$")
		s := r.connect()
		for _, c := range [][4]string{
			{alice, "gw", nsDiscoInfo, "type='result' id='q'|category='component'"},
			{alice, "amq.fanout@gw", nsDiscoInfo, "type='result'|name='amq.fanout'"},
			{alice, "gw", nsDiscoItems, "#items'><item jid='amq.fanout@gw' name='amq.fanout'/></query>"},
			{alice, "amq.topic@gw", nsDiscoInfo, "<forbidden"},
			{alice, "gw", "jabber:iq:version", "<feature-not-implemented"},
			{"eve@example.com", "gw", nsDiscoItems, "<forbidden"},
		} {
			s.send(`<iq type='get' id='q' from='%s' to='%s'><query xmlns='%s'/></iq>`, c[0], c[1], c[2])
			s.expect(c[3])
		}
		s.send(`<iq type='result' id='q' from='%s' to='gw'/>`, alice)
		s.expect()
	})
}

func TestLongListsFitInAStanza(t *testing.T) {
	run(t, func(r *rig) {
		for i := range 100 {
			x := topology.Exchange{VHost: "/", Name: fmt.Sprint(i, strings.Repeat("&", 200)), Type: "direct"}
			must(r.Apply(r.t.Context(), topology.DeclareExchange{Exchange: x}))
		}
		s := r.connect()
		s.say("admin@example.org", "gw", "list")
		s.send(`<iq type='get' id='q' from='%s' to='gw'><query xmlns='%s'/></iq>`, alice, nsDiscoItems)
		s.expect(" more</body>", "<item ")
	})
}
