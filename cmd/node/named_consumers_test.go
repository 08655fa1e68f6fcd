package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node/nodetest"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/stompclient"
)

// namedTest consumes a stream of six messages under the name "app". Each new connection goes to the next node.
type namedTest struct {
	streamTest
	nodes []*nodetest.Node
	turn  int
}

func (s *namedTest) node() *nodetest.Node {
	s.turn++
	return s.nodes[s.turn%len(s.nodes)]
}

// consume starts at "first" unless the arguments say otherwise.
func (s *namedTest) consume(arguments amqp.Table) (*amqp.Channel, <-chan amqp.Delivery, error) {
	ch, all := s.channel(s.node().URL()), amqp.Table{"x-stream-consumer-name": "app", "x-stream-offset": "first"}
	maps.Copy(all, arguments)
	s.check(ch.Qos(100, 0, false))
	deliveries, err := ch.Consume(s.name, "tag", false, false, false, false, all)
	return ch, deliveries, err
}

// receive starts a consumer and checks the offsets of its first deliveries.
func (s *namedTest) receive(arguments amqp.Table, offsets ...int64) (ch *amqp.Channel, got []amqp.Delivery) {
	s.Helper()
	ch, deliveries, err := s.consume(arguments)
	s.check(err)
	for _, want := range offsets {
		select {
		case d := <-deliveries:
			if offset := d.Headers["x-stream-offset"]; offset != want {
				s.Fatalf("got offset %v, want %d", offset, want)
			}
			got = append(got, d)
		case <-time.After(live.Patience):
			s.Fatalf("offset %d was not delivered", want)
		}
	}
	return ch, got
}

func (s *namedTest) receiver(ctx context.Context, options amqp10.ReceiverOptions, name any) (*amqp10.Receiver, error) {
	conn, err := amqp10.Dial(ctx, "amqp://guest:guest@"+s.node().AMQPAddr, nil)
	s.check(err)
	s.Cleanup(func() { conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	s.check(err)
	options.Filters = []amqp10.LinkFilter{
		amqp10.NewLinkFilter("warren:stream-consumer-name", 0, name), amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first"),
	}
	return session.NewReceiver(ctx, "/queues/"+s.name, &options)
}

func (s *namedTest) receive10(ctx context.Context, options amqp10.ReceiverOptions, offsets ...int64) (r *amqp10.Receiver, got []*amqp10.Message) {
	s.Helper()
	r, err := s.receiver(ctx, options, "app")
	s.check(err)
	if options.Credit < 0 {
		s.check(r.IssueCredit(uint32(len(offsets))))
	}
	for _, want := range offsets {
		m, err := r.Receive(ctx, nil)
		s.check(err)
		if offset := m.Annotations["x-stream-offset"]; offset != want {
			s.Fatalf("got offset %v, want %d", offset, want)
		}
		got = append(got, m)
	}
	return r, got
}

// receiveSTOMP returns the ack IDs of the deliveries from the given offset to the end.
func (s *namedTest) receiveSTOMP(ack string, from int) (c *stompclient.Client, ids []string) {
	s.Helper()
	c, err := stompclient.Dial(s.node().STOMPAddr, live.Patience, "login:guest", "passcode:guest")
	s.check(err)
	s.Cleanup(func() { c.Close() })
	s.check(c.Conn.SetDeadline(time.Now().Add(live.Patience)))
	s.check(c.Send("SUBSCRIBE", nil, "id:1", "destination:/amq/queue/"+s.name, "ack:"+ack, "prefetch-count:10", "x-stream-offset:first",
		"x-stream-consumer-name:app"))
	for want := from; want < 6; want++ {
		f, err := c.Expect("MESSAGE")
		s.check(err)
		if offset := f.Header("x-stream-offset"); offset != fmt.Sprint(want) {
			s.Fatalf("got offset %s, want %d", offset, want)
		}
		ids = append(ids, "id:"+f.Header("ack"))
	}
	return c, ids
}

func (s *namedTest) get(path string, into any) {
	s.Helper()
	response, err := http.Get(strings.Replace(s.nodes[0].ManagementURL(), "//", "//guest:guest@", 1) + "/api/" + path)
	s.check(err)
	defer response.Body.Close()
	s.check(json.NewDecoder(response.Body).Decode(into))
}

var namedConsumerTests = []struct {
	name string
	run  func(context.Context, *namedTest)
}{
	{"cancel and close store the last acknowledgement", func(_ context.Context, s *namedTest) {
		ch, ds := s.receive(nil, 0, 1)
		s.check(ds[1].Ack(true))
		s.check(ch.Cancel("tag", false))
		ch, ds = s.receive(amqp.Table{"x-stream-offset": "last"}, 2, 3)
		s.check(ch.Cancel("tag", false))
		s.check(ds[0].Ack(false)) // after the cancel
		s.check(ch.Close())
		s.receive(nil, 3)
		s.receive(amqp.Table{"x-stream-consumer-name": "other"}, 0)
	}},
	{"an unacknowledged message is not skipped", func(_ context.Context, s *namedTest) {
		ch, ds := s.receive(nil, 0, 1, 2, 3, 4)
		for _, i := range []int{1, 4, 0, 3} {
			s.check(ds[i].Ack(false))
		}
		s.check(ch.Close())
		s.receive(nil, 2, 3)
	}},
	{"a rejection is final and a requeue is not", func(_ context.Context, s *namedTest) {
		ch, ds := s.receive(nil, 0, 1, 2, 3)
		s.check(ds[0].Reject(false))
		s.check(ds[1].Nack(false, true))
		s.check(ds[3].Ack(true))
		s.check(ch.Close())
		s.receive(nil, 1)
	}},
	{"the start is stored before the first acknowledgement", func(_ context.Context, s *namedTest) {
		ch, _ := s.receive(amqp.Table{"x-stream-offset": "next"})
		s.fill(ch, 1)
		s.check(ch.Close())
		s.receive(amqp.Table{"x-stream-offset": "next"}, 6)
		s.receive(amqp.Table{"x-stream-consumer-name": "from zero"}, 0)
		s.receive(amqp.Table{"x-stream-consumer-name": "from zero", "x-stream-offset": "next"}, 0)
	}},
	{"only a committed acknowledgement counts", func(_ context.Context, s *namedTest) {
		ch, ds := s.receive(nil, 0, 1, 2, 3)
		s.check(ch.Tx())
		s.check(ds[1].Ack(true))
		s.check(ch.TxCommit())
		s.check(ds[2].Ack(false))
		s.check(ch.TxRollback())
		s.check(ds[2].Ack(false))
		s.check(ch.Close())
		s.receive(nil, 2)
	}},
	{"messages that a filter skips count as processed", func(_ context.Context, s *namedTest) {
		ch, ds := s.receive(amqp.Table{"x-stream-filter": "odd"}, 1, 3, 5)
		s.check(ds[0].Ack(false))
		s.check(ch.Close())
		s.receive(nil, 3)
	}},
	{"two consumers with one name both read and the latest store wins", func(_ context.Context, s *namedTest) {
		fast, ahead := s.receive(nil, 0, 1, 2, 3)
		slow, behind := s.receive(nil, 0, 1)
		var listed []struct {
			Queue struct{ Name string }
			Name  string `json:"stream_consumer_name"`
		}
		s.get("consumers", &listed)
		if got := fmt.Sprint(listed); strings.Count(got, "{{"+s.name+"} app}") != 2 {
			s.Errorf("listed consumers: %s", got)
		}
		s.check(ahead[3].Ack(true))
		s.check(fast.Close())
		s.check(behind[0].Ack(false))
		s.check(slow.Close())
		s.receive(nil, 1)
	}},
	{"invalid names are refused", func(ctx context.Context, s *namedTest) {
		refused := func(err error, want string) {
			s.Helper()
			if err == nil || !strings.Contains(err.Error(), want) {
				s.Errorf("got %v, want %q", err, want)
			}
		}
		for name, want := range map[any]string{strings.Repeat("n", 256): "256 bytes, but must have 1 to 255", "": "0 bytes", 1.5: "expected string"} {
			_, _, err := s.consume(amqp.Table{"x-stream-consumer-name": name})
			refused(err, want)
		}
		_, err := s.receiver(ctx, amqp10.ReceiverOptions{}, "")
		refused(err, "invalid filter 'warren:stream-consumer-name'")
		_, err = s.receiver(ctx, amqp10.ReceiverOptions{}, 1)
		refused(err, "must be a string")
		ch := s.channel(s.node().URL())
		_, err = ch.QueueDeclare("classic", true, false, false, false, nil)
		s.check(err)
		_, err = ch.Consume("classic", "", false, false, false, false, amqp.Table{"x-stream-consumer-name": "app"})
		refused(err, "invalid arg 'x-stream-consumer-name' for queue 'classic' in vhost '/' of queue type rabbit_classic_queue")
	}},
	{"AMQP 1.0", func(ctx context.Context, s *namedTest) {
		r, ms := s.receive10(ctx, amqp10.ReceiverOptions{Credit: 10}, 0, 1, 2, 3)
		s.check(r.AcceptMessage(ctx, ms[1]))
		s.check(r.RejectMessage(ctx, ms[0], nil))
		s.check(r.ReleaseMessage(ctx, ms[2]))
		s.check(r.AcceptMessage(ctx, ms[3]))
		s.check(r.Close(ctx))
		r, _ = s.receive10(ctx, amqp10.ReceiverOptions{Credit: -1, RequestedSenderSettleMode: amqp10.SenderSettleModeSettled.Ptr()}, 2, 3)
		s.check(r.Close(ctx))
		s.receive(nil, 4)
	}},
	{"STOMP", func(_ context.Context, s *namedTest) {
		c, ids := s.receiveSTOMP("client", 0)
		c.Write("ACK", nil, ids[1])
		s.check(c.Send("UNSUBSCRIBE", nil, "id:1", "receipt:r"))
		_, err := c.Expect("RECEIPT")
		s.check(err)
		c, ids = s.receiveSTOMP("client-individual", 2)
		c.Write("BEGIN", nil, "transaction:t")
		c.Write("ACK", nil, ids[0], "transaction:t")
		c.Write("COMMIT", nil, "transaction:t")
		c.Write("ACK", nil, ids[2])
		s.check(c.Send("DISCONNECT", nil, "receipt:r"))
		_, err = c.Expect("RECEIPT")
		s.check(err)
		s.receive(nil, 3)
	}},
	{"the stream counts the acknowledgements of every protocol", func(ctx context.Context, s *namedTest) {
		await := func(want int) {
			s.Helper()
			for {
				var q struct {
					Stats struct{ Ack int } `json:"message_stats"`
				}
				if s.get("queues/%2F/"+s.name, &q); q.Stats.Ack == want {
					return
				} else if ctx.Err() != nil {
					s.Fatalf("%d acknowledgements, want %d", q.Stats.Ack, want)
				}
				time.Sleep(50 * time.Millisecond)
			}
		}
		ch, ds := s.receive(nil, 0, 1, 2)
		s.check(ds[1].Ack(true))
		s.check(ds[2].Reject(false))
		s.check(ch.Close())
		await(2)
		r, ms := s.receive10(ctx, amqp10.ReceiverOptions{Credit: 10}, 3)
		s.check(r.AcceptMessage(ctx, ms[0]))
		s.check(r.Close(ctx))
		await(3)
		c, ids := s.receiveSTOMP("client", 4)
		s.check(c.Send("ACK", nil, ids[1]))
		await(5)
	}},
	{"the offset survives the leader's crash", func(_ context.Context, s *namedTest) {
		var q struct{ Leader string }
		s.get("queues/%2F/"+s.name, &q)
		i := slices.IndexFunc(s.nodes, func(n *nodetest.Node) bool { return n.Name == q.Leader })
		if i < 0 {
			s.Fatalf("unknown leader %q", q.Leader)
		}
		crashed := s.nodes[i]
		s.nodes = slices.Delete(slices.Clone(s.nodes), i, i+1)
		ch, ds := s.receive(nil, 0, 1, 2)
		crashed.Kill()
		s.check(ds[1].Ack(true))
		s.fill(s.channel(s.node().URL()), 1) // waits for the new leader
		s.check(ch.Close())
		s.receive(nil, 2)
	}},
}

func TestNamedStreamConsumers(t *testing.T) {
	t.Parallel()
	cluster := nodetest.Start(t, nodetest.WithNodes(3), nodetest.WithSTOMP())
	for i, test := range namedConsumerTests {
		t.Run(test.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
			defer cancel()
			s := &namedTest{streamTest: streamTest{t, fmt.Sprint("s", i)}, nodes: cluster.Nodes}
			s.fill(s.channel(cluster.URL()), 6)
			test.run(ctx, s)
		})
	}
}
