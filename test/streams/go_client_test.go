//go:build long

package streams

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/ha"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
)

// pause separates the timestamps of two chunks.
const pause = 150 * time.Millisecond

var codecs = []stream.Compression{codec.None(), codec.Gzip(), codec.Snappy(), codec.Lz4(), codec.Zstd()}

func body(m message.StreamMessage) string { return string(m.GetData()[0]) }

func (c goClient) read(start stream.OffsetSpecification) inbox {
	c.t.Helper()
	_, in := c.consume(from(start))
	return in
}

func TestGoClient(t *testing.T) {
	_, balanced := startBalanced(t)
	for _, r := range append(startRoutes(t), balanced) {
		t.Run(r.name, func(t *testing.T) {
			for name, test := range map[string]func(*testing.T, route){
				"starts": goStarts, "large messages": goLargeMessages, "stored offsets": goStoredOffsets, "named producer": goNamedProducer,
				"sub-batches": goSubBatches, "filters": goFilters, "single active consumer": goSingleActiveConsumer, "hash routing": goHashRouting,
				"key routing": goKeyRouting, "deletion": goDeletion,
			} {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					test(t, r)
				})
			}
		})
	}
}

func goStarts(t *testing.T, r route) {
	c := declare(t, r)
	c.publish(nil, numbered(0, 1000))
	time.Sleep(pause)
	between := time.Now().UnixMilli()
	time.Sleep(pause)
	c.publish(nil, numbered(1000, 1001))
	c.publish(nil, numbered(1001, 1002))
	stats, err := c.StreamStats(c.name)
	check(t, err)
	first, firstErr := stats.FirstOffset()
	committed, committedErr := stats.CommittedChunkId()
	if first != 0 || committed != 1001 {
		t.Errorf("first offset is %d (%v) and committed chunk is %d (%v), want 0 and 1001", first, firstErr, committed, committedErr)
	}
	byFirstOffset := map[int]inbox{
		0: c.read(at.First()), 537: c.read(at.Offset(537)), 1000: c.read(at.Timestamp(between)), 1001: c.read(at.Last()), 1002: c.read(at.Next()),
		1005: c.read(at.Offset(1005)),
	}
	c.publish(nil, numbered(1002, 1010))
	for first, in := range byFirstOffset {
		in.expect(t, first, 1010)
	}
}

func goLargeMessages(t *testing.T, r route) {
	c, content := declare(t, r), bytes.Repeat([]byte("0123456789"), 104_000)
	c.publish(nil, []message.StreamMessage{amqp.NewMessage(content)})
	got := take(t, "the message", c.read(at.First())).GetData()
	if !bytes.Equal(got, content) {
		t.Errorf("got %d bytes that differ from the %d published", len(got), len(content))
	}
}

func goStoredOffsets(t *testing.T, r route) {
	c := declare(t, r)
	c.publish(nil, numbered(0, 100))
	if _, err := c.QueryOffset("c", c.name); !errors.Is(err, stream.OffsetNotFoundError) {
		t.Fatalf("query before the first store: %v, want %v", err, stream.OffsetNotFoundError)
	}
	consumer, in := c.consume(from(at.First()).SetConsumerName("c").SetAutoCommit(stream.NewAutoCommitStrategy().SetCountBeforeStorage(10)))
	in.expect(t, 0, 100)
	c.awaitOffset("c", 99)
	check(t, consumer.Close())
	check(t, c.StoreOffset("other", c.name, 40))
	c.awaitOffset("other", 40)
}

func goNamedProducer(t *testing.T, r route) {
	c := declare(t, r)
	c.publish(stream.NewProducerOptions().SetProducerName("p"), numbered(0, 60))
	c.publish(stream.NewProducerOptions().SetProducerName("p"), numbered(30, 100))
	sequence, err := c.QuerySequence("p", c.name)
	if sequence != 99 {
		t.Errorf("sequence is %d (%v), want 99", sequence, err)
	}
	c.read(at.First()).expect(t, 0, 100)
}

func goSubBatches(t *testing.T, r route) {
	c := declare(t, r)
	for i, compression := range codecs {
		c.publish(subBatches(compression), numbered(95*i, 95*(i+1)))
	}
	c.read(at.First()).expect(t, 0, 475)
	c.read(at.Offset(103)).expect(t, 103, 475)
}

func goFilters(t *testing.T, r route) {
	c := declare(t, r)
	for i, value := range []string{"red", "blue", "", "red"} {
		o := stream.NewProducerOptions()
		if value != "" {
			o.SetFilter(stream.NewProducerFilter(func(message.StreamMessage) string { return value }))
		}
		c.publish(o, numbered(10*i, 10*i+10))
	}
	keepAll := func(*amqp.Message) bool { return true } // shows that the server filters
	_, red := c.consume(from(at.First()).SetFilter(stream.NewConsumerFilter([]string{"red"}, false, keepAll)))
	red.expect(t, 0, 10)
	red.expect(t, 30, 40)
	_, blueOrNone := c.consume(from(at.First()).SetFilter(stream.NewConsumerFilter([]string{"blue"}, true, keepAll)))
	blueOrNone.expect(t, 10, 30)
}

func goSingleActiveConsumer(t *testing.T, r route) {
	c := declare(t, r)
	resume := stream.NewSingleActiveConsumer(func(name string, _ bool) stream.OffsetSpecification {
		offset, err := c.QueryOffset("g", name)
		if err != nil {
			return at.First()
		}
		return at.Offset(offset + 1)
	})
	c.publish(nil, numbered(0, 10))
	first, active := c.consume(from(at.First()).SetConsumerName("g").SetSingleActiveConsumer(resume))
	active.expect(t, 0, 10)
	_, standby := c.consume(from(at.First()).SetConsumerName("g").SetSingleActiveConsumer(stream.NewSingleActiveConsumer(resume.ConsumerUpdate)))
	c.publish(nil, numbered(10, 20))
	active.expect(t, 10, 20)
	if len(standby) > 0 {
		t.Fatal("the inactive consumer has received messages")
	}
	check(t, first.StoreCustomOffset(14))
	check(t, first.Close()) // without waiting for the store: the successor must still see it
	standby.expect(t, 15, 20)
}

// publishSuper sends messages to the super stream, and waits for their confirms.
func (c goClient) publishSuper(strategy stream.RoutingStrategy, messages []message.StreamMessage) {
	p, err := c.NewSuperStreamProducer(c.name, stream.NewSuperStreamProducerOptions(strategy))
	check(c.t, err)
	confirms := p.NotifyPublishConfirmation(len(messages))
	for _, m := range messages {
		check(c.t, p.Send(m))
	}
	for confirmed := 0; confirmed < len(messages); {
		for _, status := range take(c.t, "a confirm", confirms).ConfirmationStatus {
			check(c.t, status.GetError())
			confirmed++
		}
	}
	check(c.t, p.Close())
}

func goHashRouting(t *testing.T, r route) {
	c := connect(t, r, unique(t))
	check(t, c.DeclareSuperStream(c.name, stream.NewPartitionsOptions(3)))
	partitions, err := c.QueryPartitions(c.name)
	if !slices.Equal(partitions, []string{c.name + "-0", c.name + "-1", c.name + "-2"}) {
		t.Fatalf("partitions are %q (%v)", partitions, err)
	}
	activations := make(chan string, 100)
	join := func(member string) inbox {
		in := newInbox()
		_, err := c.NewSuperStreamConsumer(c.name, in.handle, stream.NewSuperStreamConsumerOptions().SetConsumerName("g").SetSingleActiveConsumer(
			stream.NewSingleActiveConsumer(func(partition string, active bool) stream.OffsetSpecification {
				activations <- fmt.Sprint(member, partition, active)
				return at.First()
			})))
		check(t, err)
		return in
	}
	a, b := join("a"), join("b")
	for take(t, "the handover of partition 1", activations) != fmt.Sprint("b", partitions[1], true) {
	}
	strategy, messages := stream.NewHashRoutingStrategy(body), numbered(0, 90)
	c.publishSuper(strategy, messages)
	want := map[string][]string{}
	for _, m := range messages {
		targets, err := strategy.Route(m, partitions)
		check(t, err)
		want[targets[0]] = append(want[targets[0]], body(m))
	}
	for in, count := range map[inbox]int{a: len(messages) - len(want[partitions[1]]), b: len(want[partitions[1]])} {
		for range count {
			d := take(t, "a message", in)
			if (in == b) != (d.stream == partitions[1]) || string(d.GetData()) != want[d.stream][d.offset] {
				t.Fatalf("message %s at offset %d of %s is misplaced, or has reached the wrong member", d.GetData(), d.offset, d.stream)
			}
		}
	}
}

func goKeyRouting(t *testing.T, r route) {
	c, keys := connect(t, r, unique(t)), []string{"0", "1", "2"}
	check(t, c.DeclareSuperStream(c.name, stream.NewBindingsOptions(keys)))
	c.publishSuper(stream.NewKeyRoutingStrategy(body), numbered(0, 3))
	in := newInbox()
	consumer, err := c.NewSuperStreamConsumer(c.name, in.handle, stream.NewSuperStreamConsumerOptions().SetOffset(at.First()))
	check(t, err)
	for range keys {
		d := take(t, "a message", in)
		if d.stream != c.name+"-"+string(d.GetData()) {
			t.Errorf("message %s is in %s", d.GetData(), d.stream)
		}
	}
	check(t, consumer.Close())
	check(t, c.DeleteSuperStream(c.name))
	exists, err := c.StreamExists(c.name + "-0")
	if exists || err != nil {
		t.Errorf("after the deletion, a partition exists: %t (%v)", exists, err)
	}
}

func goDeletion(t *testing.T, r route) {
	c := declare(t, r)
	producer, err := c.NewProducer(c.name, stream.NewProducerOptions().SetClientProvidedName(c.name))
	check(t, err)
	consumer, _ := c.consume(from(at.First()).SetClientProvidedName(c.name))
	connections := func() int {
		return bytes.Count(api(t, r.api, "GET", "connections?columns=client_properties.connection_name", ""), []byte(strconv.Quote(c.name)))
	}
	await(t, "both connections are listed", func() bool { return connections() == 2 })
	closed := []stream.ChannelClose{producer.NotifyClose(), consumer.NotifyClose()}
	check(t, c.DeleteStream(c.name))
	for _, events := range closed {
		reason := take(t, "the close event", events).Reason
		if reason != stream.MetaDataUpdate {
			t.Errorf("closed because of %q, want %q", reason, stream.MetaDataUpdate)
		}
	}
	// The client reports the event before its cleanup ends, and the cleanup would also close a new producer or consumer of the stream.
	await(t, "the client has closed both connections", func() bool { return connections() == 0 })
	check(t, c.DeclareStream(c.name, nil))
	c.publish(nil, numbered(0, 5))
	c.read(at.First()).expect(t, 0, 5)
}

// Each node is killed in turn, so the producer and the consumer both lose their connection at least once.
func TestGoClientRecoversAfterEachNodeIsKilled(t *testing.T) {
	w, balanced := startBalanced(t)
	c := declare(t, balanced)
	confirms := make(chan *stream.ConfirmationStatus, 1000)
	producer, err := ha.NewReliableProducer(c.Environment, c.name, stream.NewProducerOptions().SetProducerName("p"), func(all []*stream.ConfirmationStatus) {
		for _, status := range all {
			confirms <- status
		}
	})
	check(t, err)
	defer producer.Close()
	in := newInbox()
	consumer, err := ha.NewReliableConsumer(c.Environment, c.name, from(at.First()), in.handle)
	check(t, err)
	defer consumer.Close()
	next := 0
	exchange := func() {
		for end := next + 20; next < end; next++ {
			await(t, fmt.Sprint("message ", next, " is confirmed"), func() bool {
				return producer.Send(numbered(next, next+1)[0]) == nil && take(t, "a confirm", confirms).IsConfirmed()
			})
			d := take(t, "a message", in)
			for d.offset < int64(next) { // the client resumes at its last message
				d = take(t, "a message", in)
			}
			if d.offset != int64(next) || string(d.GetData()) != strconv.Itoa(next) {
				t.Fatalf("got %q at offset %d, want message %d", d.GetData(), d.offset, next)
			}
		}
	}
	exchange()
	for _, n := range w.Nodes {
		check(t, n.Kill())
		exchange()
		check(t, w.Start(limited(t)))
		check(t, w.AwaitWhole(limited(t)))
	}
}
