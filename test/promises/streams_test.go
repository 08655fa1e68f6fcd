//go:build system

package promises

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"net"
	"reflect"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	sc "github.com/warrenmq/warren/test/streamclient"
)

// This file holds the methods of the features type for the stream state of level 4.

// streamFixture is a stream with the entries of streamEntries, a named publisher and a stored offset.
type streamFixture struct {
	name    string
	padding int // size of the bodies at the offsets 0 and 7
}

var (
	// The padding of archivedStream fills a segment, so the offsets 0 to 7 move to a file. Offset 8 stays in the log.
	archivedStream = streamFixture{"archived", 600_000}
	restoredStream = streamFixture{"restored-stream", 1}
)

const (
	streamArguments = `{"durable":true,"arguments":{"x-queue-type":"stream","x-stream-max-segment-size-bytes":500000}}`
	codeNoOffset    = 19
)

// dataSection encodes a body as an AMQP 1.0 message.
func dataSection(body string) []byte {
	return sc.Encode(sc.Raw("\x00\x53\x75\xb0"), []byte(body))
}

// body returns the body of the message at an offset.
func (s streamFixture) body(offset uint64) string {
	if offset == 0 || offset == 7 {
		return strings.Repeat(fmt.Sprint(offset), s.padding)
	}
	return fmt.Sprintf("%s %d", s.name, offset)
}

// streamEntries returns a message, a sub-batch, a compressed sub-batch and two more messages.
func (f features) streamEntries(s streamFixture) []sc.Entry {
	single := func(offset uint64) sc.Entry { return sc.Entry{Offset: offset, Data: dataSection(s.body(offset))} }
	batch := func(offset uint64) sc.Entry {
		data := sc.Encode(single(offset).Data, single(offset+1).Data, single(offset+2).Data)
		return sc.Entry{Offset: offset, Data: data, Records: 3, Uncompressed: uint32(len(data))}
	}
	var zipped bytes.Buffer
	compressed, w := batch(4), gzip.NewWriter(&zipped)
	_, err := w.Write(compressed.Data)
	check(f.t, cmp.Or(err, w.Close()))
	compressed.Codec, compressed.Data = 1, zipped.Bytes()
	return []sc.Entry{single(0), batch(1), compressed, single(7), single(8)}
}

// streamConnection is a stream protocol connection. Any error fails the test.
type streamConnection struct {
	features
	conn *sc.Client
}

func (f features) connectStream() streamConnection {
	conn, err := net.Dial("tcp", f.node.Stream)
	check(f.t, err)
	f.t.Cleanup(func() { conn.Close() })
	check(f.t, conn.SetDeadline(time.Now().Add(testPatience)))
	c := streamConnection{f, sc.New(conn)}
	c.do(sc.PeerProperties, sc.Map{})
	c.do(sc.SaslHandshake)
	c.do(sc.SaslAuthenticate, "PLAIN", sc.Plain("guest", "guest"))
	c.await(sc.Tune)
	check(f.t, c.conn.Send(sc.Tune, uint32(1<<20), uint32(0)))
	c.do(sc.Open, f.vhost)
	return c
}

func (c streamConnection) do(key sc.Key, fields ...any) *sc.Frame {
	c.t.Helper()
	response, err := c.conn.Do(key, fields...)
	check(c.t, err)
	return response
}

// await returns the next frame with the key, and fails if the node refuses a publish or removes a subscription first.
func (c streamConnection) await(key sc.Key) *sc.Frame {
	c.t.Helper()
	frame, err := c.conn.Expect(key, sc.PublishError, sc.MetadataUpdate)
	check(c.t, err)
	if frame.Key != key {
		c.t.Fatalf("received %v %x, want %v", frame.Key, frame.Rest, key)
	}
	return frame
}

// publish sends an entry as publisher 0, and waits for the confirm. A single message gets a filter value.
func (c streamConnection) publish(id uint64, e sc.Entry) {
	if e.Records == 0 {
		check(c.t, c.conn.SendVersion(sc.Publish, 2, uint8(0), uint32(1), id, fmt.Sprint("filter ", e.Offset), e.Data))
	} else {
		check(c.t, c.conn.Send(sc.Publish, uint8(0), uint32(1), id, 0x80|e.Codec<<4, e.Records, e.Uncompressed, e.Data))
	}
	c.await(sc.PublishConfirm)
}

// expectEntries reads a stream from its first offset.
func (c streamConnection) expectEntries(stream string, want []sc.Entry) {
	c.t.Helper()
	c.do(sc.Subscribe, uint8(0), stream, sc.First, uint16(60_000), sc.Map{})
	var got []sc.Entry
	for len(got) < len(want) {
		chunk, err := c.await(sc.Deliver).Chunk()
		check(c.t, err)
		got = append(got, chunk.Entries...)
	}
	c.do(sc.Unsubscribe, uint8(0))
	if !reflect.DeepEqual(got, want) {
		c.t.Errorf("%s, stream %s has the entries\n%q, want\n%q", c.vhost, stream, describeEntries(got), describeEntries(want))
	}
}

func describeEntries(entries []sc.Entry) (all []string) {
	for _, e := range entries {
		all = append(all, fmt.Sprintf("%d: %d records, codec %d, %.16q", e.Offset, e.Records, e.Codec, e.Data))
	}
	return all
}

// expectTracking checks the stored offset of "reader" and the publishing ID of "writer".
func (c streamConnection) expectTracking(stream string, offset, publishingID uint64) {
	c.t.Helper()
	c.expect("stored offset in "+stream, c.do(sc.QueryOffset, "reader", stream).Uint64(), offset)
	c.expect("publishing ID in "+stream, c.do(sc.QueryPublisherSequence, "writer", stream).Uint64(), publishingID)
}

func (f features) writeStream(s streamFixture) {
	f.api(`PUT /queues/@/` + s.name + ` ` + streamArguments)
	c := f.connectStream()
	defer c.conn.Close()
	c.do(sc.DeclarePublisher, uint8(0), "writer", s.name)
	for _, e := range f.streamEntries(s) {
		if e.Offset == 8 && s.padding == archivedStream.padding {
			f.awaitSegment(s.name)
		}
		c.publish(100+e.Offset, e)
	}
	check(f.t, c.conn.Send(sc.StoreOffset, "deleted", s.name, uint64(1)))
	check(f.t, c.conn.Send(sc.StoreOffset, "reader", s.name, uint64(2)))
	c.expectTracking(s.name, 2, 108)
	f.api(`DELETE /warren/streams/@/` + s.name + `/offsets/deleted`)
}

func (f features) verifyStream(s streamFixture) {
	c := f.connectStream()
	defer c.conn.Close()
	c.expectTracking(s.name, 2, 108)
	deleted, err := c.conn.Call(sc.QueryOffset, "deleted", s.name)
	check(f.t, err)
	f.expect("response code for a deleted offset", deleted.Uint16(), uint16(codeNoOffset))

	// The stream drops a repeated publishing ID, and gives the next one the next offset.
	next := sc.Entry{Offset: 9, Data: dataSection(s.body(9))}
	c.do(sc.DeclarePublisher, uint8(0), "writer", s.name)
	c.publish(108, sc.Entry{Data: dataSection("duplicate")})
	c.publish(109, next)
	c.expectEntries(s.name, append(f.streamEntries(s), next))

	// AMQP consumers get the messages of a sub-batch separately, and can use the stored offset and the filter values.
	for _, consumer := range []struct {
		offset uint64
		args   amqp.Table
	}{
		{3, amqp.Table{"x-stream-offset": "first", "x-stream-consumer-name": "reader"}},
		{5, amqp.Table{"x-stream-offset": int64(5)}},
		{8, amqp.Table{"x-stream-offset": "first", "x-stream-filter": "filter 8"}},
	} {
		reader := f.connect()
		f.expect(fmt.Sprint("first message for ", consumer.args), string(reader.consumeOne(s.name, consumer.args).Body), s.body(consumer.offset))
		check(f.t, reader.conn.Close())
	}
}

// copiedEntries has gaps between its offsets, as in a stream from RabbitMQ. The first three entries fill a segment.
func copiedEntries() (entries []sc.Entry) {
	for _, e := range [][2]int{{5, 1}, {9, 2}, {12, 1 << 20}, {20, 3}} {
		entries = append(entries, sc.Entry{Offset: uint64(e[0]), Data: dataSection(strings.Repeat("c", e[1]))})
	}
	return entries
}

// writeCopiedStream sends the request with which `warrenctl migrate` copies a stream from RabbitMQ.
func (f features) writeCopiedStream() {
	f.api(`PUT /queues/@/copied ` + streamArguments)
	var file bytes.Buffer
	w, err := backup.NewWriterVersion(&file, backup.Header{ID: [16]byte{1}, Level: level.Fourth}, backup.Version2)
	check(f.t, err)
	entries := copiedEntries()
	check(f.t, w.Write(&backup.Queue{VHost: f.vhost, Name: "copied", Kind: backup.KindStream, NextSeq: 23, Queued: uint64(len(entries)), DeduplicationRecords: 1}))
	for _, e := range entries {
		m := queue.Message{Body: e.Data, Properties: []byte{0, 0}, TTL: queue.NoTTL, Extensions: new(queue.StreamEntry).AppendTo(nil)}
		check(f.t, w.Write(&backup.Message{Message: m, State: backup.Queued, Seq: e.Offset + 1, Enqueued: time.Now()}))
	}
	check(f.t, w.Write(&backup.Tracking{Offsets: []queue.NamedValue{{Name: "reader", Value: 9}}, Publishers: []queue.NamedValue{{Name: "writer", Value: 44}}}))
	check(f.t, w.Close())
	response := call(f.t, f.node, "POST", "/warren/restore/messages?copy_from=0", file.String())
	if strings.Contains(encode(f.t, response), "failed") {
		f.t.Fatalf("the stream was not copied: %v", response)
	}
	f.awaitSegment("copied")
}

func (f features) writeStreams() {
	f.writeStream(archivedStream)
	f.writeCopiedStream()
	f.api(`PUT /stream/super-streams/@/super {"binding-keys":"b,a"}`)
}

func (f features) verifyStreams() {
	f.verifyStream(archivedStream)
	f.verifyStream(restoredStream)
	c := f.connectStream()
	defer c.conn.Close()
	c.expectTracking("copied", 9, 44)
	next := sc.Entry{Offset: 22, Data: dataSection("new")}
	c.do(sc.DeclarePublisher, uint8(0), "writer", "copied")
	c.publish(45, next)
	c.expectEntries("copied", append(copiedEntries(), next))
	partitions := c.do(sc.Partitions, "super")
	f.expect("partitions of the super stream", strings.Join(sc.List(partitions, partitions.Text), " "), "super-b super-a")
}

// writeShovelCheckpoint pauses a shovel with src-delete-after when it has forwarded 2 of its 3 messages from a stream.
func (f features) writeShovelCheckpoint() {
	vhost := f.vhost + "-streams"
	f.api(`PUT /queues/@-streams/forwarded {"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	c := connectAs(f.t, f.node, "guest", vhost)
	defer c.conn.Close()
	c.publish("", "default", text("0"))
	c.publish("", "default", text("1"))
	f.api(`PUT /parameters/shovel/@-streams/counting {"value":{"src-uri":"amqp:///@-streams","src-queue":"default","src-predeclared":true,` +
		`"src-consumer-args":{"x-stream-offset":"first"},"src-delete-after":3,"dest-uri":"amqp:///@-streams","dest-queue":"forwarded","dest-predeclared":true}}`)
	eventually(f.t, func() error { // only a backup shows the checkpoint
		code, body := request(f.t, f.node.HTTP, "GET", "/api/warren/backup?vhost="+vhost, "")
		if code != 200 {
			return fmt.Errorf("backup of %s: %d %s", vhost, code, body)
		}
		var saved string
		readBackup(f.t, body, func(r backup.Record) {
			if checkpoint, ok := r.(*backup.Checkpoint); ok && checkpoint.Stream == "default" {
				saved = string(checkpoint.Data)
			}
		})
		if !strings.Contains(saved, `"remaining":1`) || !strings.Contains(saved, `"next":2`) {
			return fmt.Errorf("the shovel in %s has the checkpoint %q, want 1 remaining message and the offset 2", vhost, saved)
		}
		return nil
	})
	f.api(`PUT /shovels/vhost/@-streams/counting/pause`)
}

func (f features) verifyShovelCheckpoint() {
	c := connectAs(f.t, f.node, "guest", f.vhost+"-streams")
	c.publish("", "default", text("2"))
	c.publish("", "default", text("3"))
	f.api(`PUT /shovels/vhost/@-streams/counting/resume`)
	eventually(f.t, func() error {
		if shovels := list(f.api(`GET /parameters/shovel/@-streams`)); len(shovels) > 0 {
			return fmt.Errorf("the shovel has not deleted itself: %v", shovels)
		}
		return nil
	})
	f.expect("messages of the resumed stream shovel", bodies(c.drain("forwarded")), "0 1 2")
}
