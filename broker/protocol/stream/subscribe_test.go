package stream

import (
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/stream/frame"
)

func TestB10StartsAndB19ResolveOffsetSpec(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		began, p, messages := time.Now(), r.publisher(""), []string{"a", "b", "c", "d"}
		p.store(messages[:3]...)
		at := func(ms int64) frame.OffsetSpec { return frame.OffsetSpec{Type: frame.OffsetTimestamp, Timestamp: ms} }
		clients := map[*client]uint64{}
		for start, want := range map[frame.OffsetSpec]uint64{
			first: 0, {Type: frame.OffsetLast}: 2, {Type: frame.OffsetNext}: 3, offset(1): 1, offset(100): 3, offset(math.MaxUint64): 3,
			at(began.UnixMilli() + 1500): 1, at(math.MinInt64): 0, at(math.MaxInt64): 3,
		} {
			c := r.connect()
			c.send(&frame.ResolveOffsetSpec{Stream: "s", Start: start})
			c.expect(&frame.ResolveOffsetSpecResponse{Code: frame.OK, Start: offset(want)})
			c.subscribe(start, 1)
			clients[c] = want
		}
		p.store(messages[3])
		for c, want := range clients {
			equal(t, c.expectChunk(want, messages[want]).Timestamp, began.UnixMilli()+1000*int64(want+1))
		}
	})
}

func TestB10SubscribeAndUnsubscribe(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("")
		c.expectCode(&frame.Subscribe{Stream: "missing", Start: first}, frame.NoStream)
		c.expectCode(subscription0(frame.OffsetSpec{}, 1), frame.PreconditionFailed)
		c.expectCode(subscription0(first, 1, "name", strings.Repeat("n", 256)), frame.PreconditionFailed)
		c.subscribe(first, 1, "single-active-consumer", "True")
		r.expectLog("subscription property has no effect")
		c.expectCode(subscription0(first, 1), frame.SubscriptionExists)
		c.expectCode(new(frame.Unsubscribe), frame.OK)
		c.expectCode(new(frame.Unsubscribe), frame.NoSubscription)
		c.store("a")
		c.expectNothing()
		equal(t, r.streams.readers, 0)
		r.Allow(".*", ".*", "")
		c.expectCode(subscription0(first, 1), frame.AccessRefused)
	})
}

func TestOnlyTheJavaScriptClientGetsItsFirstChunkAfterADelay(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.publisher("").store("a", "b")
		for platform, delay := range map[string]time.Duration{"Java": 0, "javascript": javaScriptStartDelay} {
			c, began := r.connectAs(platform, 0), time.Now()
			c.subscribe(first, 2)
			equal(t, time.Since(began), 0)
			c.expectChunk(0, "a")
			equal(t, time.Since(began), delay)
			c.expectChunk(1, "b")
			equal(t, time.Since(began), delay)
		}
	})
}

func TestAJavaScriptSubscriptionCanEndBeforeItsFirstChunk(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.publisher("").store("a")
		c := r.connectAs("javascript", 0)
		c.subscribe(first, 1)
		c.expectCode(new(frame.Unsubscribe), frame.OK)
		time.Sleep(2 * javaScriptStartDelay)
		c.expectNothing()
		equal(t, r.streams.readers, 0)
	})
}

func TestB11OneCreditOneChunk(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("")
		c.store("a", "b", "c", "d")
		c.send(&frame.Credit{Credit: 1})
		c.expect(&frame.CreditResponse{Code: frame.NoSubscription})
		c.subscribe(first, 1)
		c.expectChunk(0, "a")
		c.expectNothing()
		c.send(&frame.Credit{Credit: 1})
		c.expectChunk(1, "b")
		time.Sleep(2 * holdTime)
		c.expectNothing()
		c.send(&frame.Credit{Credit: 2})
		c.expectChunk(2, "c")
		c.expectChunk(3, "d")
	})
}

func TestB11ChunksBeforeTheRequestedOffsetAreFreeOnlyForTheGoClient(t *testing.T) {
	for _, platform := range []string{"Golang", "Java"} {
		run(t, func(t *testing.T, r *rig) {
			r.platform = platform
			p, c := r.publisher(""), r.connect()
			c.subscribe(offset(2), 1)
			for i := range uint64(2) {
				p.store("early")
				if i > 0 && platform == "Java" {
					c.expectNothing()
					c.send(&frame.Credit{Credit: 2})
				}
				c.expectChunk(i, "early")
			}
			p.store("wanted", "a", "b")
			c.expectChunk(2, "wanted")
			c.expectNothing()
			c.send(&frame.Credit{Credit: 2}) // more than the initial credit
			c.expectChunk(3, "a")
			c.expectChunk(4, "b")
		})
	}
}

func TestB13StoredOffsets(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c, query := r.connect("s"), &frame.QueryOffset{Reference: "app", Stream: "s"}
		c.expectCode(query, frame.NoOffset)
		c.send(&frame.StoreOffset{Reference: "app", Stream: "s", Offset: 100})
		c.send(&frame.StoreOffset{Reference: "app", Stream: "s", Offset: 5})
		c.send(&frame.StoreOffset{Reference: strings.Repeat("r", 256), Stream: "s"})
		r.expectLog("offset not stored")
		r.Allow(".*", ".*", "")
		c.send(&frame.StoreOffset{Reference: "app", Stream: "s", Offset: 6})
		c.expectCode(query, frame.AccessRefused)
		r.Allow("", "", ".*")
		c.send(query)
		c.expect(&frame.QueryOffsetResponse{Code: frame.OK, Offset: 5})
		c.expectCode(&frame.QueryOffset{Reference: "app", Stream: "missing"}, frame.NoStream)
	})
}

func TestB14Statistics(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("")
		expect := func(first, lastChunk, last int64) {
			t.Helper()
			c.send(&frame.StreamStats{Stream: "s"})
			want := map[string]int64{"first_chunk_id": first, "last_chunk_id": lastChunk, "committed_chunk_id": lastChunk, "committed_offset": last}
			c.expect(&frame.StreamStatsResponse{Code: frame.OK, Stats: want})
		}
		expect(-1, -1, -1)
		c.publish(entry(1, "a"))
		c.publish(gzipBatch(2, "b", "c"))
		c.expectConfirms(1, 2)
		expect(0, 1, 2)
		c.expectCode(&frame.StreamStats{Stream: "missing"}, frame.NoStream)
	})
}

var singleActive = []string{"single-active-consumer", "true", "name", "app"}

func (c *client) answerUpdate(active bool, start frame.OffsetSpec) {
	c.t.Helper()
	c.expect(&frame.ConsumerUpdate{Active: active})
	c.expectNothing()
	c.write(frame.Append(nil, c.lastID, &frame.ConsumerUpdateResponse{Code: frame.OK, Start: start}))
}

func TestB15SingleActiveConsumer(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		p, c := r.publisher(""), r.connect()
		p.store("a", "b")
		c.expectCode(subscription0(first, 1, singleActive[:2]...), frame.PreconditionFailed)
		c.subscribe(first, 0, singleActive...)
		c.send(&frame.Credit{Credit: 10})
		c.expect(&frame.CreditResponse{Code: frame.PreconditionFailed})
		m := r.streams.members[0]
		m.Changed(true)
		c.answerUpdate(true, offset(1))
		c.expectChunk(1, "b")

		r.streams.update(func() { m.uncertain = true })
		p.store("c")
		c.expectNothing()
		r.streams.update(func() { m.uncertain = false })
		c.expectChunk(2, "c")

		m.Changed(false)
		p.store("d")
		equal(t, m.deactivations, 0)
		c.answerUpdate(false, frame.OffsetSpec{})
		equal(t, []any{m.deactivations, r.broker.Consumers()[0].Active}, []any{1, false})

		m.Changed(true)
		c.answerUpdate(true, frame.OffsetSpec{})
		c.expectChunk(0, "a")
		c.Close()
		synctest.Wait()
		equal(t, m.left, true)
	})
}

func TestB15ADeactivationDuringTheActivationIsCompleted(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("")
		c.store("a")
		c.subscribe(first, 1, singleActive...)
		m := r.streams.members[0]
		m.Changed(true)
		synctest.Wait()
		m.Changed(false)
		c.answerUpdate(true, first)
		c.answerUpdate(false, first)
		equal(t, m.deactivations, 1)
	})
}

func TestB15ASilentClientIsDisconnected(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c, began := r.connect("s"), time.Now()
		c.subscribe(first, 1, singleActive...)
		r.streams.members[0].Changed(true)
		c.expect(&frame.ConsumerUpdate{Active: true})
		c.expectEnd()
		equal(t, []any{time.Since(began), r.streams.members[0].left}, []any{updateTimeout, true})
	})
}

func TestB15SuperStreamMembersHaveTheirPartitionsIndex(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		c.expectCode(superStream("a", "s"), frame.OK)
		c.subscribe(first, 1, append([]string{"super-stream", "x"}, singleActive...)...)
		m := r.streams.members[0]
		equal(t, []any{m.Group, m.SuperStream, m.Partition}, []any{"app", "x", 1})
		r.connect().expectCode(subscription0(first, 1, singleActive...), frame.PreconditionFailed)
		equal(t, r.streams.readers, 1)
	})
}

func TestB18Filters(t *testing.T) {
	inBothForms(t, func(t *testing.T, r *rig, archive func()) {
		p := r.publisher("")
		for _, values := range [][]string{{"red"}, {"green", "blue"}, {"green"}, {""}, {"red"}} {
			var entries []frame.PublishEntry
			for _, value := range values {
				e := entry(0, value)
				e.Filter, e.HasFilter = []byte(value), value != ""
				entries = append(entries, e)
			}
			p.publish(entries...)
		}
		archive()
		c := r.connect()
		c.subscribe(first, 10, "filter.0", "red", "filter.1", "blue", "match-unfiltered", "false")
		c.expectChunk(0, "red")
		c.expectChunk(1, "green", "blue")
		c.expectChunk(5, "red")
		c = r.connect()
		c.subscribe(first, 10, "filter.0", "blue", "match-unfiltered", "true")
		c.expectChunk(1, "green", "blue")
		c.expectChunk(4, "")
		c.expectNothing()
	})
}

func entryChunk(first uint64, count int) queue.StreamChunk {
	data := encodeMessage(&queue.Message{Properties: []byte{0, 0}, Body: []byte("m"), TTL: queue.NoTTL, Extensions: new(queue.StreamEntry).AppendTo(nil)})
	return queue.StreamChunk{First: first, Count: uint32(count), Data: []byte(strings.Repeat(string(data), count))}
}

func TestB20ChunksHaveConsecutiveOffsetsAndALimitedSize(t *testing.T) {
	var e chunkEncoder
	chunks := []queue.StreamChunk{entryChunk(1, 2), entryChunk(3, frame.MaxChunkEntries+1), entryChunk(1<<40+1, 1)}
	must(e.encode(frame.Deliver{Version: 1}, &queue.StreamBuffer{Chunks: chunks}))
	var got []uint64
	for _, f := range e.frames {
		_, m, err := frame.Parse(e.buffer.bytes[f.start+frame.SizeBytes : f.end])
		d := must(m, err).(*frame.Deliver)
		got = append(got, d.First, uint64(d.Entries))
	}
	equal(t, got, []uint64{0, 2, 2, frame.MaxChunkEntries, frame.MaxChunkEntries + 2, 1, 1 << 40, 1})
}

func TestB20ACorruptChunkEndsTheSubscription(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("")
		c.store("a")
		r.streams.update(func() { r.streams.log(r.Queue("/", "s").ID).chunks[0].Data = []byte{0xff} })
		c.subscribe(first, 1, "filter.0", "red")
		c.expectDropped("s")
		r.expectLog("stream subscription failed")
	})
}

func TestB21MessagesOfOtherProtocolsAreConverted(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect("s")
		m := queue.Message{Exchange: "orders", RoutingKey: "eu", Properties: []byte{0, 0}, Body: []byte("body"), TTL: queue.NoTTL}
		must(0, r.streams.Publish(t.Context(), []queue.ID{r.Queue("/", "s").ID}, &m, confirm.Receipt{}))
		c.subscribe(first, 1)
		_, data := c.chunk()
		for _, part := range []string{"x-exchange", "orders", "x-routing-key", "\x00\x53\x75\xa0\x04body"} {
			if !strings.Contains(data[0], part) {
				t.Errorf("%q lacks %q", data[0], part)
			}
		}
	})
}

func TestListingsAndStatistics(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("")
		c.store("a", "b", "c")
		c.subscribe(first, 1, "name", "app")
		c.expectChunk(0, "a")
		time.Sleep(2 * holdTime)
		i, id := r.broker.StreamConnections("")[0], r.Queue("/", "s").ID
		equal(t, i.ClientName(), "test")
		equal(t, i.Publishers, []core.StreamPublisherInfo{{Stream: "s", Queue: id, Published: 3, Confirmed: 3}})
		equal(t, i.Subscriptions, []core.StreamSubscriptionInfo{
			{Stream: "s", Queue: id, Properties: map[string]string{"name": "app"}, Active: true, Consumed: 1, Next: 1, Lag: 2},
		})
		equal(t, []any{r.broker.Consumers()[0].Tag, r.broker.Publishers(id)}, []any{"stream.subid-0", 1})
		p := r.broker.Config().Stats.ForProtocol("stream")
		published, delivered := p.Messages(stats.NoQueue).Read(), p.Messages(stats.Stream).Read()
		equal(t, []uint64{published[stats.Publish], published[stats.Confirm], delivered[stats.DeliverNoAck]}, []uint64{3, 3, 1})
		gauges := func() []int64 { return []int64{p.Connections.Load(), p.Publishers.Load(), p.Consumers.Load()} }
		equal(t, gauges(), []int64{1, 1, 1})
		c.Close()
		synctest.Wait()
		equal(t, gauges(), []int64{0, 0, 0})
	})
}
