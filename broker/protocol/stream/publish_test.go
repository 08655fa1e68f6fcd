package stream

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/streamentry"
	"github.com/warrenmq/warren/internal/stream/frame"
)

func TestB6DeclareAndDeletePublisher(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("ref")
		c.expectCode(&frame.DeclarePublisher{Stream: "s"}, frame.PreconditionFailed)
		c.expectCode(&frame.DeclarePublisher{Publisher: 1, Stream: "s", Reference: "ref"}, frame.PreconditionFailed)
		c.expectCode(&frame.DeclarePublisher{Publisher: 1, Stream: "s", Reference: strings.Repeat("r", 256)}, frame.PreconditionFailed)
		c.expectCode(&frame.DeclarePublisher{Publisher: 1, Stream: "missing"}, frame.NoStream)
		r.connect().expectCode(&frame.DeclarePublisher{Stream: "s", Reference: "ref"}, frame.OK)
		c.expectCode(new(frame.DeletePublisher), frame.OK)
		c.expectCode(new(frame.DeletePublisher), frame.NoPublisher)
		r.streams.update(func() { r.streams.alarm = true })
		c.expectCode(&frame.DeclarePublisher{Publisher: 1, Stream: "s"}, frame.OK)
		r.Allow(".*", "", ".*")
		c.expectCode(&frame.DeclarePublisher{Stream: "s"}, frame.AccessRefused)
	})
}

func TestB6ALateConfirmDoesNotReachTheNextPublisherWithThatID(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("")
		r.streams.update(func() { r.streams.hold = true })
		c.publish(entry(1, "a"))
		c.expectCode(new(frame.DeletePublisher), frame.OK)
		c.expectCode(&frame.DeclarePublisher{Stream: "s"}, frame.OK)
		r.streams.commit()
		c.expectNothing()
	})
}

func TestB7PublishedBytesSurvive(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("")
		large := strings.Repeat("0123456789", 90_000)
		c.publish(entry(0, "\xff not AMQP"), entry(0, ""), entry(7, large))
		c.expectConfirms(0, 0, 7)
		c.subscribe(first, 1)
		c.expectChunk(0, "\xff not AMQP", "", large)
	})
}

func TestB7Errors(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.MaxMessageBytes = 4
		c := r.connect()
		c.publish(entry(1, "a"), entry(2, "b"))
		c.expectErrors(frame.NoPublisher, 1, 2)
		c = r.publisher("")
		c.publish(entry(1, "a"), entry(2, "large"), entry(3, "c"))
		c.expectConfirms(1)
		c.expectErrors(frame.PreconditionFailed, 2, 3)
		c.store("d")
		r.connect().expectCode(&frame.Delete{Stream: "s"}, frame.OK)
		c.publish(entry(5, "e"))
		c.expectErrors(frame.Unavailable, 5)
	})
}

func TestB8Deduplication(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("ref")
		r.streams.update(func() { r.streams.hold = true })
		c.publish(entry(0, "0"), entry(5, "5"), entry(3, "3"), entry(6, "6"), entry(6, "6"))
		c.expectNothing()
		r.streams.commit()
		c.expectConfirms(0, 5, 3, 6, 6)
		equal(t, r.stored("s"), 3)
		for reference, want := range map[string]uint64{"ref": 6, "unknown": 0} {
			c.send(&frame.QueryPublisherSequence{Reference: reference, Stream: "s"})
			c.expect(&frame.QueryPublisherSequenceResponse{Code: frame.OK, Sequence: want})
		}
		r.streams.update(func() { clear(r.streams.log(r.Queue("/", "s").ID).sequences) }) // the stream forgets an idle publisher
		c.publish(entry(7, "7"))
		c.expectConfirms(7)
		r.Allow(".*", ".*", "")
		c.expectCode(&frame.QueryPublisherSequence{Reference: "ref", Stream: "s"}, frame.AccessRefused)
	})
}

func TestB8NothingIsStoredAfterAFailureUntilTheClientResends(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.publisher("ref")
		r.streams.update(func() { r.streams.hold = true })
		c.publish(entry(1, "1"), entry(2, "2"), entry(3, "3"))
		r.streams.commit(1)
		c.expectConfirms(1)
		c.expectDropped("s")
		c.publish(entry(4, "4"))
		c.expectErrors(frame.NoPublisher, 4)
		c.expectCode(&frame.DeclarePublisher{Reference: "ref", Stream: "s"}, frame.OK)
		c.publish(entry(2, "2"), entry(3, "3"), entry(4, "4"))
		c.expectConfirms(2, 3, 4)
		c.subscribe(first, 1)
		c.expectChunk(0, "1", "2", "3", "4")
	})
}

func TestB8AnInvalidEntryRemovesANamedPublisher(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.MaxMessageBytes = 4
		c := r.publisher("ref")
		c.publish(entry(1, "large"))
		c.publish(entry(2, "b"))
		c.expectErrors(frame.PreconditionFailed, 1)
		c.expectDropped("s")
		c.expectErrors(frame.NoPublisher, 2)
		equal(t, r.stored("s"), 0)
	})
}

func gzipBatch(id uint64, messages ...string) frame.PublishEntry {
	var records []byte
	for _, m := range messages {
		records = (&frame.Entry{Data: []byte(m)}).AppendTo(records)
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	must(w.Write(records))
	must(0, w.Close())
	e := frame.Entry{Data: compressed.Bytes(), Batch: true, Codec: streamentry.Gzip, Records: uint16(len(messages)), Uncompressed: uint32(len(records))}
	return frame.PublishEntry{ID: id, Entry: e}
}

func TestB9SubBatches(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.MaxUncompressedBytes = 100
		c := r.publisher("")
		batch := gzipBatch(1, "a", "b", "c")
		c.publish(batch, entry(2, "d"))
		c.expectConfirms(1, 2)
		empty, miscounted := gzipBatch(3), gzipBatch(3, "abcdefgh")
		miscounted.Records++
		for _, invalid := range []frame.PublishEntry{empty, miscounted, gzipBatch(3, strings.Repeat("x", 100))} {
			c.publish(invalid)
			c.expectErrors(frame.PreconditionFailed, 3)
		}
		equal(t, r.stored("s"), 4)
		c.subscribe(offset(1), 1)
		d := c.expectChunk(0, string(batch.Data), "d")
		equal(t, bytes.HasPrefix(d.Data, batch.AppendTo(nil)), true)
	})
}

func TestAnAlarmBlocksAPublisherWithoutEndingItsConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.Heartbeat = 10 * time.Second
		c := r.publisher("")
		c.subscribe(first, 0, singleActive...)
		r.streams.members[0].Changed(true)
		c.expect(&frame.ConsumerUpdate{Active: true})
		updateID := c.lastID
		r.streams.update(func() { r.streams.alarm = true })
		c.publish(entry(1, "a"))
		c.write(frame.Append(nil, updateID, &frame.ConsumerUpdateResponse{Code: frame.OK}))
		for began := time.Now(); time.Since(began) < 2*updateTimeout; {
			c.expect(new(frame.Heartbeat))
		}
		equal(t, []any{r.stored("s"), r.broker.Connections("")[0].State}, []any{0, "blocked"})
		r.streams.update(func() { r.streams.alarm = false })
		c.expectConfirms(1)
	})
}
