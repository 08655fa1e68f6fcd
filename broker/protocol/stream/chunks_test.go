package stream

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// inBothForms runs a test twice. In the second run, archive converts the chunks of the stream "s" to the wire form.
func inBothForms(t *testing.T, test func(t *testing.T, r *rig, archive func())) {
	run(t, func(t *testing.T, r *rig) { test(t, r, func() {}) })
	run(t, func(t *testing.T, r *rig) { test(t, r, r.archive) })
}

func (r *rig) archive() {
	r.streams.update(func() {
		chunks := r.streams.log(r.Queue("/", "s").ID).chunks
		for i := range chunks {
			wire, ok := chunks[i].ToWire(nil, nil)
			equal(r.t, ok, true)
			chunks[i] = wire
		}
	})
}

// connectAs opens a connection with the given platform and frame size.
func (r *rig) connectAs(platform string, frameMax uint32) *client {
	c := r.dial()
	c.expectCode(&frame.PeerProperties{Properties: map[string]string{"product": "RabbitMQ Stream", "platform": platform}}, frame.OK)
	c.expectCode(new(frame.SaslHandshake), frame.OK)
	c.expectCode(plain("guest", "guest"), frame.OK)
	c.next()
	c.send(&frame.Tune{FrameMax: frameMax})
	c.expectCode(&frame.Open{VHost: "/"}, frame.OK)
	return c
}

func TestAChunkHasTheSameIDWhereverTheConsumerStarts(t *testing.T) {
	inBothForms(t, func(t *testing.T, r *rig, archive func()) {
		p := r.publisher("")
		p.publish(entry(0, "a"), entry(0, "b"))
		p.publish(entry(0, "c"), entry(0, "d"))
		archive()
		for start, want := range map[frame.OffsetSpec]uint64{first: 0, offset(1): 0, offset(3): 2, {Type: frame.OffsetLast}: 2} {
			c := r.connect()
			c.call(&frame.ExchangeCommandVersions{Versions: []frame.CommandVersion{{Key: frame.KeyDeliver, Min: 1, Max: 2}}})
			c.subscribe(start, 2)
			if want == 0 {
				equal(t, c.expectChunk(0, "a", "b").Committed, 2)
			}
			equal(t, c.expectChunk(2, "c", "d").Committed, 2)
		}
	})
}

func TestAChunkAnnouncesRabbitMQsTrailerButHasNone(t *testing.T) {
	for reference, want := range map[string]uint32{"": 0, "test-reference": 24} {
		inBothForms(t, func(t *testing.T, r *rig, archive func()) {
			r.publisher(reference).publish(entry(1, "a"), entry(2, "b"))
			archive()
			c := r.connect()
			c.subscribe(first, 1)
			d := c.expectChunk(0, "a", "b")
			equal(t, []uint32{d.TrailerBytes, uint32(len(d.Trailer))}, []uint32{want, 0})
		})
	}
}

func TestOnlyTheJavaScriptClientGetsEachSubBatchInAChunkOfItsOwn(t *testing.T) {
	inBothForms(t, func(t *testing.T, r *rig, archive func()) {
		p, batch := r.publisher(""), gzipBatch(0, "x", "y")
		p.publish(entry(0, "a"), entry(0, "b"), batch, batch, entry(0, "c"))
		archive()
		c, data := r.connectAs("Java", 0), string(batch.Data)
		c.subscribe(first, 1)
		c.expectChunk(0, "a", "b", data, data, "c")

		c = r.connectAs("javascript", 0)
		c.subscribe(first, 2)
		c.expectChunk(0, "a", "b")
		c.expectChunk(2, data)
		time.Sleep(2 * holdTime) // the subscription releases the chunk, and reads all of it again
		c.send(&frame.Credit{Credit: 3})
		c.expectChunk(4, data)
		c.expectChunk(6, "c")
		c.expectNothing()
	})
}

func TestDeliverRespectsTheNegotiatedFrameSize(t *testing.T) {
	inBothForms(t, func(t *testing.T, r *rig, archive func()) {
		small, large := strings.Repeat("s", 4000), strings.Repeat("l", 20_000)
		r.publisher("").publish(entry(0, small), entry(0, small), entry(0, small), entry(0, large), entry(0, small))
		archive()
		c := r.connectAs("Java", 10_000)
		c.subscribe(first, 4)
		c.expectChunk(0, small, small)
		c.expectChunk(2, small)
		c.expectChunk(3, large)
		c.expectChunk(4, small)
	})
}

func TestABurstStartsWithSmallChunks(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		p, c := r.publisher(""), r.connect()
		c.subscribe(first, 100)
		expect := func(entries int, sizes ...uint32) {
			t.Helper()
			p.publish(make([]frame.PublishEntry, entries)...)
			p.expectConfirms(make([]uint64, entries)...)
			for _, want := range sizes {
				d, _ := c.chunk()
				equal(t, d.Records, want)
			}
		}
		expect(20, 20)
		expect(20, 20)
		expect(500, 32, 64, 128, 256, 20)
		expect(500, 500)
		time.Sleep(time.Minute)
		expect(50, 32, 18)
	})
}

func TestBorrowedChunksStayIntactAndCountedUntilTheyAreWritten(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory = budget.New(64 << 20)
		message := func(i int) string { return strings.Repeat(string(rune('A'+i)), 50_000) }
		p, slow, fast := r.publisher(""), r.connect(), r.connect()
		for i := range 40 {
			p.store(message(i))
		}
		r.archive()
		delivering := func() int64 {
			synctest.Wait()
			return r.coreCfg.Memory.Status().Uses[budget.Delivering].Bytes
		}
		slow.subscribe(first, 1000)
		if held := delivering(); held < 250_000 || held > 600<<10 {
			t.Errorf("a client that does not read holds %d bytes", held)
		}
		fast.subscribe(first, 1000)
		for _, c := range []*client{fast, slow} {
			for i := range 40 {
				c.expectChunk(uint64(i), message(i))
			}
		}
		equal(t, delivering(), 0)
	})
}

// randomChunks returns consecutive chunks in message form, and the wire bytes of the entry at each sequence number that starts one.
func randomChunks(rng *rand.Rand) (chunks []queue.StreamChunk, entries map[uint64][]byte) {
	l, entries := fakeLog{next: 1}, map[uint64][]byte{}
	for range 1 + rng.IntN(30) {
		e := frame.Entry{Data: bytes.Repeat([]byte{byte(l.next)}, rng.IntN(1<<rng.IntN(14)))}
		if rng.IntN(5) == 0 {
			e.Batch, e.Records = true, uint16(1+rng.IntN(3))
		}
		entries[l.next] = e.AppendTo(nil)
		m := queue.Message{Properties: []byte{0, 0}, Body: e.Data, TTL: queue.NoTTL, Extensions: (&queue.StreamEntry{Records: e.Records}).AppendTo(nil)}
		l.add(encodeMessage(&m), uint32(max(e.Records, 1)))
		l.open = rng.IntN(6) > 0
	}
	return l.chunks, entries
}

// encodeAll returns the bytes that a subscription writes for a read, in writes of up to 3 frames.
func encodeAll(e chunkEncoder, read *queue.StreamBuffer) (written []byte) {
	must(e.encode(frame.Deliver{Version: 2}, read))
	for frames := range slices.Chunk(e.frames, 3) {
		written = append(written, bytes.Join(e.appendParts(nil, frames), nil)...)
	}
	return written
}

func TestBothFormsGiveTheSameFramesWithinTheClientsLimits(t *testing.T) {
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		chunks, entries := randomChunks(rng)
		end := chunks[len(chunks)-1].Next()
		e := chunkEncoder{limits: chunkLimits{rng.IntN(2) * rng.IntN(10_000), rng.IntN(3) == 0}, from: rng.Uint64N(2) * rng.Uint64N(end)}
		read := queue.StreamBuffer{Chunks: slices.Clone(chunks), LastChunk: rng.Uint64N(end)}
		written := encodeAll(e, &read)
		for i := range read.Chunks {
			read.Chunks[i], _ = chunks[i].ToWire(nil, nil)
		}
		if !bytes.Equal(encodeAll(e, &read), written) {
			t.Fatalf("seed %d: the wire form gives other frames", seed)
		}
		next := max(e.from, 1)
		for entries[next] == nil {
			next--
		}
		for input := bytes.NewReader(written); input.Len() > 0; {
			payload := must(frame.Read(input, nil, 1<<30))
			_, m, err := frame.Parse(payload)
			d := must(m, err).(*frame.Deliver)
			equal(t, []uint64{d.First, d.Committed}, []uint64{next - 1, max(next, read.LastChunk) - 1})
			var want []byte
			for next += uint64(d.Records); d.First+1 < next; d.First++ {
				seq, entry := d.First+1, entries[d.First+1]
				boundary := seq == read.LastChunk || slices.ContainsFunc(chunks, func(c queue.StreamChunk) bool { return c.First == seq })
				if entry != nil && ((boundary && want != nil) || (e.limits.isolateSubBatches && entry[0] >= 0x80 && d.Entries > 1)) {
					t.Fatalf("seed %d: entry %d shares a frame", seed, seq)
				}
				want = append(want, entry...)
			}
			if !bytes.Equal(d.Data, want) || (d.Entries > 1 && e.exceedsFrameMax(frame.SizeBytes+len(payload))) {
				t.Fatalf("seed %d: the frame before %d has wrong entries or is too large", seed, next)
			}
		}
		equal(t, next, end)
	}
}
