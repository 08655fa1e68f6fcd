package workload

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/streamconn"
	"github.com/warrenmq/warren/test/streamclient"
)

// The streams. A stream's main reader has the stream's name.
const (
	eventStream    = "events"   // is written and read in every way
	retainedStream = "retained" // has a length limit
	superStream    = "orders"
	partition0     = superStream + "-0"
	partition1     = superStream + "-1"
)

var allStreams = []string{eventStream, retainedStream, partition0, partition1}

const (
	// The other readers of eventStream that must get each of its messages, or each one with the value filterValue.
	amqpReader     = eventStream + "/amqp"
	filteredReader = eventStream + "/filtered"
	filterValue    = "red"

	// expiringQueue dead-letters its messages into eventStream.
	expiringQueue = "events-expiring"
	// retainedFiles is the length limit of retainedStream, in segment files.
	retainedFiles = 2
)

// StreamSizes scale the streams workload, so that it fills segment files quickly.
type StreamSizes struct {
	File  int // x-stream-max-segment-size-bytes
	Large int // a large message; other messages have up to an eighth of this size
}

// streamWorkload holds the state that the clients of the streams workload share.
type streamWorkload struct {
	*Clients
	publishers []*streamPublisher

	mu     sync.Mutex
	chunks []chunkStart // the chunks that the main reader of eventStream has read
}

type chunkStart struct{ offset, timestamp int64 }

// streamFeature returns the streams workload.
//
// It has four streams. One has a length limit, and two are the partitions of a super stream. These clients use them:
//   - Named, restarting and unnamed publishers (see streamPublisher). One sends sub-batches, most of them compressed with gzip. Single
//     messages carry filter values.
//   - AMQP publishers, with confirms, through dead-lettering, and in transactions over two streams.
//   - Readers at the end. One stores its offset, which another client queries through every node. One has a filter, and one is a named
//     AMQP consumer.
//   - Two single active consumers per partition, which join and leave through changing nodes and resume from the stored offset.
//   - Replays from "first", "next", an offset or a time, over both protocols.
func (c *Clients) streamFeature() feature {
	w, sizes := &streamWorkload{Clients: c}, c.StreamSizes
	c.streams = w
	perFile := sizes.File / sizes.Large
	w.publishers = []*streamPublisher{
		{name: "named-1", stream: eventStream, node: 1, named: true, period: slowPeriod, backlog: perFile + 2},
		{name: "named-2", stream: eventStream, node: 2, named: true, period: 2 * slowPeriod, subBatches: true},
		{name: "unnamed", stream: eventStream, node: 3, period: slowPeriod, subBatches: true},
		{name: "named-retained", stream: retainedStream, node: 3, named: true, period: 2 * slowPeriod, backlog: (retainedFiles + 3) * perFile, large: true},
		{name: "named-orders", stream: partition0, node: 2, named: true, period: 2 * slowPeriod},
		{name: "restarting", stream: partition0, node: 3, named: true, restarting: true, period: 2 * slowPeriod},
		{name: "unnamed-orders", stream: partition1, node: 1, period: 2 * slowPeriod},
	}
	intoEvents := func(client string) func(int, *message) {
		return func(seq int, m *message) {
			m.Body, m.destinations = streamBody(client, seq, 0), streamReaders(eventStream, "")
		}
	}
	f := feature{
		queues: []queue{
			{name: eventStream, home: 1, args: amqp.Table{queueType: "stream", "x-stream-max-segment-size-bytes": sizes.File},
				publisher: 2, period: 2 * slowPeriod, customize: intoEvents(eventStream)},
			{name: retainedStream, home: 2,
				args: amqp.Table{queueType: "stream", "x-stream-max-segment-size-bytes": sizes.File, "x-max-length-bytes": retainedFiles * sizes.File}},
			{name: expiringQueue, home: 3, publisher: 1, period: 3 * slowPeriod, customize: intoEvents(expiringQueue),
				args: amqp.Table{"x-message-ttl": messageTTL.Milliseconds(), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": eventStream}},
		},
		setUp:   w.setUp,
		clients: []func(context.Context){w.commitTransactions, w.consumeByName, w.replay, w.queryOffsets},
	}
	for _, p := range w.publishers {
		p.streamWorkload, p.rng = w, c.random(p.name)
		f.clients = append(f.clients, p.run)
	}
	for _, r := range w.followers() {
		f.clients = append(f.clients, r.run)
	}
	return f
}

func (w *streamWorkload) setUp(ctx context.Context) error {
	// A message's size in the stream also includes its AMQP 1.0 section header and the broker's metadata.
	const overhead = 64
	rules := map[string]*history.StreamRules{
		eventStream:    {DeadLetters: expiringQueue, Filtered: filteredReader, Pinned: eventStream},
		retainedStream: {Keeps: retainedFiles * w.StreamSizes.File / (w.StreamSizes.Large + overhead)},
		partition0:     {Group: partition0},
		partition1:     {Group: partition1},
	}
	for _, p := range w.publishers {
		e := history.Event{Type: history.Publisher, Client: p.name, Node: p.node}
		if p.named {
			e.Node = 0
		}
		if p.named && !p.restarting {
			rules[p.stream].Named = append(rules[p.stream].Named, p.name)
		}
		w.rec.Record(e)
	}
	for name, r := range rules {
		w.rec.Record(history.Event{Type: history.StreamDeclare, Target: name, Stream: r})
	}
	w.rec.Record(history.Event{Type: history.Publisher, Client: txPublisher, Node: txNode})
	return w.withStreamConn(ctx, 1, func(conn *streamconn.Conn) error {
		arguments := streamclient.Map{"stream-max-segment-size-bytes", strconv.Itoa(w.StreamSizes.File)}
		return conn.CreateSuperStream(superStream, []string{partition0, partition1}, arguments)
	})
}

// streamReaders lists the readers that must get a message of a stream.
func streamReaders(stream, filter string) []string {
	switch {
	case stream != eventStream:
		return []string{stream}
	case filter == filterValue:
		return []string{stream, amqpReader, filteredReader}
	}
	return []string{stream, amqpReader}
}

// withStreamConn calls use with a new connection of the stream protocol, and then drops the connection without a handshake.
func (w *streamWorkload) withStreamConn(ctx context.Context, node int, use func(*streamconn.Conn) error) error {
	socket, err := w.dialSocket(ctx, node, StreamPort)
	if err != nil {
		return err
	}
	defer socket.Close()
	handshake := time.AfterFunc(handshakeLimit, func() { socket.Close() })
	conn, err := streamconn.Open(socket, requestLimit)
	handshake.Stop()
	if err == nil {
		err = use(conn)
	}
	if errors.Is(err, streamconn.ErrMalformed) {
		w.rec.Record(history.Event{Type: history.BadPacket, Client: "a stream client", Node: node, Detail: err.Error()})
	}
	return err
}

// noteEnd records why a client's session ended. The clients reconnect after every error, so the note only helps to explain a violation.
func (w *streamWorkload) noteEnd(client string, node int, err error) {
	if err != nil && !errors.Is(err, errNotSent) {
		w.rec.Record(history.Event{Type: history.Note, Client: client, Node: node, Detail: err.Error()})
	}
}

// streamBody returns a body of at least the given size. All its bytes follow from its first three words.
func streamBody(client string, seq, size int) []byte {
	name := fmt.Appendf(nil, "%s %d %d ", client, seq, size)
	padding := make([]byte, max(size-len(name), 16))
	rand.NewChaCha8(sha256.Sum256(name)).Read(padding) // never fails
	return append(name, padding...)
}

// parseStreamBody reports false unless b is exactly what streamBody returns.
func parseStreamBody(b []byte) (client string, seq int, ok bool) {
	var size int
	_, err := fmt.Sscan(string(b[:min(len(b), 64)]), &client, &seq, &size)
	return client, seq, err == nil && size <= len(b) && bytes.Equal(b, streamBody(client, seq, size))
}
