package forward

import (
	"bytes"
	"context"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire10"
)

// peer10 is a fake AMQP 1.0 server that a test drives frame by frame. It panics if a read or write fails.
type peer10 struct {
	t      *testing.T
	conn   net.Conn
	frames *wire10.Reader
}

func checked[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newPeer10(t *testing.T) (*peer10, amqpclient.URI, amqpclient.Config) {
	client, server := net.Pipe()
	t.Cleanup(func() { server.Close() })
	dial := amqpclient.DialFunc(func(context.Context, string, string) (net.Conn, error) { return client, nil })
	return &peer10{t, server, wire10.NewReader(server, wire10.MinMaxFrameSize)}, checked(amqpclient.ParseURI10("amqp://u:p@h/v")), amqpclient.Config{Dialer: dial}
}

func (p *peer10) send(f wire10.Performative, payload ...[]byte) {
	checked(p.conn.Write(wire10.AppendFrame(nil, 0, f, payload...)))
}

func expect[P wire10.Performative](p *peer10) (P, []byte) {
	f, payload, err := wire10.Decode(checked(p.frames.Next()).Body)
	return checked(f, err).(P), payload
}

// accept serves the handshake. If the client is a sender, it gets credit for 10 messages.
func (p *peer10) accept() {
	greet := func() {
		header := make([]byte, len(wire10.HeaderAMQP))
		checked(io.ReadFull(p.conn, header))
		checked(p.conn.Write(header))
	}
	greet()
	p.send(&wire10.SASLMechanisms{Mechanisms: []wire10.Symbol{"ANONYMOUS", "PLAIN"}})
	login, _ := expect[*wire10.SASLInit](p)
	p.send(&wire10.SASLOutcome{})
	greet()
	if open, _ := expect[*wire10.Open](p); open.Hostname != "vhost:v" || string(login.InitialResponse) != "\x00u\x00p" {
		p.t.Errorf("got %+v and %+v", login, open)
	}
	p.send(&wire10.Open{MaxFrameSize: wire10.MinMaxFrameSize})
	expect[*wire10.Begin](p)
	p.send(&wire10.Begin{IncomingWindow: 100})
	attach, _ := expect[*wire10.Attach](p)
	attach.Role = !attach.Role
	p.send(attach)
	if attach.Role == wire10.Receiver {
		p.send(&wire10.Flow{IncomingWindow: 100, Handle: wire10.Some[uint32](0), LinkCredit: wire10.Some[uint32](10)})
	}
}

func (p *peer10) close() {
	detach, _ := expect[*wire10.Detach](p)
	p.send(detach)
	expect[*wire10.End](p)
	expect[*wire10.Close](p)
	p.send(&wire10.Close{})
}

func TestAMQP10Outcomes(t *testing.T) {
	for name, c := range map[string]struct {
		address string
		state   wire10.DeliveryState
		deleted bool
		want    []Confirm
	}{
		"accepted":                       {"/queues/q", wire10.Accepted{}, false, []Confirm{{1, Accepted}}},
		"rejected":                       {"/queues/q", wire10.Rejected{}, false, []Confirm{{1, Nacked}}},
		"modified":                       {"/queues/q", wire10.Modified{}, false, []Confirm{{1, Nacked}}},
		"settled without an outcome":     {"/queues/q", nil, false, []Confirm{{1, Nacked}}},
		"released by a queue":            {"/queues/q", wire10.Released{}, false, []Confirm{{1, Nacked}}},
		"released by an exchange":        {"/exchanges/x", wire10.Released{}, false, []Confirm{{1, Unroutable}}},
		"released by a deleted exchange": {"/exchanges/x", wire10.Released{}, true, []Confirm{}},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, uri, cfg := newPeer10(t)
			body := bytes.Repeat([]byte("0123456789"), 100)
			go func() {
				p.accept()
				var got []byte
				for more := true; more; {
					transfer, payload := expect[*wire10.Transfer](p)
					got, more = append(got, payload...), transfer.More
				}
				if !bytes.Equal(got, body) {
					t.Errorf("%s: received %q", name, got)
				}
				p.send(&wire10.Disposition{Role: wire10.Receiver, Last: wire10.Some[uint32](1 << 30), Settled: true, State: c.state})
				if c.state == (wire10.Released{}) {
					probe, _ := expect[*wire10.Attach](p)
					if c.deleted {
						p.send(&wire10.Detach{Closed: true, Error: wire10.Errorf(wire10.NotFound, "no exchange")})
						return
					}
					p.send(probe)
					detach, _ := expect[*wire10.Detach](p)
					p.send(detach)
				}
				p.close()
			}()
			d := checked(ToSender(func(ctx context.Context) (*amqpclient.Sender, error) {
				return amqpclient.DialSender(ctx, uri, cfg, c.address)
			}, c.address)(t.Context()))
			defer d.Close(t.Context())
			if err := d.Send(t.Context(), []Message{{Body: body, AMQP10: true}}); err != nil && !c.deleted {
				t.Errorf("%s: %v", name, err)
			}
			got, err := d.Confirms(t.Context())
			if !reflect.DeepEqual(got, c.want) || c.deleted != (err != nil && strings.Contains(err.Error(), "no exchange")) {
				t.Errorf("%s: got %v, %v, want %v", name, got, err, c.want)
			}
		})
	}
}

func TestAMQP10SourceHonorsPrefetchAndReleasesUnsettledMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, uri, cfg := newPeer10(t)
		wantFlow := func(count, credit uint32, drain bool) {
			if f, _ := expect[*wire10.Flow](p); f.DeliveryCount.Value != count || f.LinkCredit.Value != credit || f.Drain != drain {
				t.Errorf("got %+v, want count %d and credit %d", f, count, credit)
			}
		}
		wantOutcome := func(id uint32, state wire10.DeliveryState) {
			if d, _ := expect[*wire10.Disposition](p); d.First != id || d.Last.Value != id || d.State != state || !d.Settled {
				t.Errorf("got %+v, want %T for %d", d, state, id)
			}
		}
		go func() {
			p.accept()
			wantFlow(0, 3, false)
			p.send(&wire10.Transfer{DeliveryID: wire10.Some[uint32](7), More: true}, []byte("a"))
			p.send(&wire10.Transfer{}, []byte("b"))
			p.send(&wire10.Transfer{DeliveryID: wire10.Some[uint32](8)}, []byte("c"))
			wantOutcome(7, wire10.Accepted{})
			wantFlow(2, 2, false)
			wantFlow(2, 2, true)
			p.send(&wire10.Flow{Handle: wire10.Some[uint32](0), DeliveryCount: wire10.Some[uint32](4), Drain: true})
			wantOutcome(8, wire10.Released{})
			p.close()
		}()
		s := checked(FromReceiver(func(ctx context.Context, prefetch int, noAck bool) (*amqpclient.Receiver, error) {
			return amqpclient.DialReceiver(ctx, uri, cfg, "/queues/q", prefetch, noAck)
		})(t.Context(), 3, false))
		synctest.Wait()
		if got := checked(s.Receive(t.Context())); len(got) != 2 || string(got[0].Body) != "ab" {
			t.Errorf("got %+v", got)
		}
		checked(0, s.Ack([]uint64{7}))
		checked(0, s.Cancel())
		if _, err := s.Receive(t.Context()); err != io.EOF {
			t.Errorf("after the drain: %v", err)
		}
		checked(0, s.Close(t.Context()))
	})
}

// The server takes deliveries back after a consumer timeout. If the source kept running, it would receive all held messages again after
// every timeout, which would duplicate them and use up their delivery limit.
func TestAMQP10SourceFailsWhenTheServerReleasesATimedOutDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, uri, cfg := newPeer10(t)
		timeout := make(chan struct{})
		go func() {
			p.accept()
			expect[*wire10.Flow](p)
			p.send(&wire10.Transfer{DeliveryID: wire10.Some[uint32](7)}, []byte("a"))
			p.send(&wire10.Disposition{Role: wire10.Sender, First: 5, Last: wire10.Some[uint32](6), Settled: true, State: wire10.Released{}})
			<-timeout
			p.send(&wire10.Disposition{Role: wire10.Sender, First: 7, Settled: true, State: wire10.Released{}})
			p.send(&wire10.Transfer{DeliveryID: wire10.Some[uint32](8)}, []byte("a"))
			if f, _ := expect[*wire10.Flow](p); !f.Drain {
				t.Errorf("got %+v, want a drain", f)
			}
			p.close()
		}()
		s := checked(FromReceiver(func(ctx context.Context, prefetch int, noAck bool) (*amqpclient.Receiver, error) {
			return amqpclient.DialReceiver(ctx, uri, cfg, "/queues/q", prefetch, noAck)
		})(t.Context(), 3, false))
		synctest.Wait()
		checked(s.Receive(t.Context()))
		close(timeout)
		synctest.Wait()
		if got, err := s.Receive(t.Context()); len(got) > 0 || err == nil || !strings.Contains(err.Error(), "consumer timeout") {
			t.Fatalf("got %+v, %v", got, err)
		}
		if s.Ack([]uint64{7}) == nil {
			t.Error("a delivery that the server has requeued counts as acknowledged")
		}
		checked(0, s.Close(t.Context()))
	})
}
