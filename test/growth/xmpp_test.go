//go:build system

package growth

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/protocol/xmpp"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

const (
	maxStanzaSize = 1 << 20 // enough for the list of all exchanges
	xmppAdmin     = "admin@example.org"
)

// xmppServer is a fake XMPP server for the node's gateway. It sends the stanzas of all users, and returns the gateway's pings.
type xmppServer struct {
	*site
	listener *net.TCPListener
	conn     net.Conn
	stanzas  chan string // from the gateway, other than pings; closed when the connection ends
}

func withXMPP(s *site, cfg *node.Config) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	s.must(err)
	s.Cleanup(func() { listener.Close() })
	s.xmpp = &xmppServer{site: s, listener: listener}
	cfg.XMPP.Config = xmpp.Config{
		Server: listener.Addr().String(), Domain: "gateway", Secret: "secret", VHost: "/", User: "guest",
		Senders: xmpp.AllowList{"*@example.org"}, Commanders: xmpp.AllowList{xmppAdmin}, MaxStanzaSize: maxStanzaSize, MaxOnline: 1 << 20,
	}
}

// accept accepts the gateway's next connection.
func (x *xmppServer) accept() {
	x.must(x.listener.SetDeadline(time.Now().Add(live.Patience)))
	conn, err := x.listener.Accept()
	x.must(err)
	x.Cleanup(func() { conn.Close() })
	in := stanza.NewReader(conn, maxStanzaSize)
	stanzas := make(chan string, 1024) // for the stanzas that arrive between the operations
	x.conn, x.stanzas = conn, stanzas
	_, err = in.ReadHeader()
	x.must(err)
	x.write(`<stream:stream xmlns='%s' xmlns:stream='%s' id='1'>`, stanza.NSComponent, stanza.NSStream)
	_, err = in.Next()
	x.must(err)
	x.write(`<handshake/>`)
	go func() {
		defer close(stanzas)
		for e, err := in.Next(); err == nil; e, err = in.Next() {
			if text := string(e.Append(nil)); e.Child("urn:xmpp:ping", "ping") == nil {
				stanzas <- text
			} else if _, err := io.WriteString(conn, text); err != nil {
				return
			}
		}
	}()
}

func (x *xmppServer) write(format string, args ...any) {
	x.Helper()
	_, err := fmt.Fprintf(x.conn, format, args...)
	x.must(err)
}

// expect skips stanzas until each of the texts has occurred, in any order.
func (x *xmppServer) expect(texts ...string) {
	x.Helper()
	for timeout := time.After(live.Patience); len(texts) > 0; {
		select {
		case got, open := <-x.stanzas:
			if !open || strings.Contains(got, "type='error'") {
				x.Fatalf("got the stanza %q instead of %q", got, texts)
			}
			texts = slices.DeleteFunc(texts, func(text string) bool { return strings.Contains(got, text) })
		case <-timeout:
			x.Fatalf("timed out waiting for stanzas with %q", texts)
		}
	}
}

// subscribe subscribes a user to amq.topic, with the user's name as the routing key.
func (x *xmppServer) subscribe(user string) {
	x.write(`<presence type='subscribe' from='%s@example.org' to='amq.topic@gateway/%[1]s'/>`, user)
	x.expect("type='subscribe'")
	x.write(`<presence type='subscribed' from='%s@example.org' to='amq.topic@gateway/%[1]s'/>`, user)
	x.expect("type='probe'")
}

func (x *xmppServer) setOnline(user string) {
	x.write(`<presence from='%s@example.org/pc' to='amq.topic@gateway'/>`, user)
}

func (x *xmppServer) setOffline(user string) {
	x.write(`<presence type='unavailable' from='%s@example.org/pc' to='amq.topic@gateway'/>`, user)
}

// sendTo publishes a message for a user, and asks for a receipt.
func (x *xmppServer) sendTo(user string) {
	x.write(`<message id='1' from='%s' to='amq.topic@gateway/%s'><body>hello</body><request xmlns='urn:xmpp:receipts'/></message>`, xmppAdmin, user)
}

// The texts by which expect recognizes the results of sendTo.
const receipt, delivery = "<received", "<body>hello<"

func (x *xmppServer) command(text, response string) {
	x.Helper()
	x.write(`<message from='%s' to='gateway'><body>%s</body></message>`, xmppAdmin, text)
	x.expect(response)
}

func (x *xmppServer) discover(kind, address string) {
	x.write(`<iq type='get' id='1' from='%s' to='%s'><query xmlns='http://jabber.org/protocol/disco#%s'/></iq>`, xmppAdmin, address, kind)
	x.expect("type='result'")
}

// addSubscribers adds the background's subscribers, who are offline until reconnect.
func (x *xmppServer) addSubscribers(size int) {
	for i := range size {
		x.subscribe(fmt.Sprint("user", i))
	}
}

// reconnect makes the gateway connect again, and ask for the presence of all subscribers. Every second one is online.
func (x *xmppServer) reconnect(size int) {
	x.must(x.conn.Close())
	x.accept()
	for range size {
		x.expect("type='probe'")
	}
	for i := 0; i < size; i += 2 {
		x.setOnline(fmt.Sprint("user", i))
	}
	x.discover("info", "gateway") // the gateway handles stanzas in order
}

func (x *xmppServer) addOperations(l *operations) {
	x.subscribe("online")
	x.setOnline("online")
	x.subscribe("offline")
	l.add("XMPP: subscribe, probe and unsubscribe", func() {
		x.subscribe("visitor")
		x.write(`<presence type='probe' from='visitor@example.org' to='amq.topic@gateway'/>`)
		x.expect("<presence from=")
		x.write(`<presence type='unsubscribe' from='visitor@example.org' to='amq.topic@gateway'/>`)
		x.discover("info", "amq.topic@gateway") // follows the deletion of the queue
	})
	l.add("XMPP: send to an online user", func() {
		x.sendTo("online")
		x.expect(receipt, delivery)
	})
	l.add("XMPP: send to an offline user, who comes online and leaves", func() {
		x.sendTo("offline")
		x.expect(receipt)
		x.setOnline("offline")
		x.expect(delivery)
		x.setOffline("offline")
	})
	l.add("XMPP: commands for one exchange", func() {
		x.command("exchange.declare scratch", "Declared")
		x.command("bind scratch visitor@example.org", "Bound")
		x.command("bind scratch online@example.org", "Bound")
		x.command("list scratch", "Subscriptions: 2")
		x.command("unbind scratch online@example.org", "Unbound")
		x.command("exchange.delete scratch", "Deleted")
	})
	*l = append(*l,
		operation{name: "XMPP: list the exchanges", class: total, run: func() { x.command("list", "Exchanges: ") }},
		operation{name: "XMPP: list the subscribers of an exchange", class: total, run: func() { x.command("list amq.topic", "Subscriptions: ") }},
		operation{name: "XMPP: discover the exchanges", class: total, run: func() { x.discover("items", "gateway") }},
	)
}
