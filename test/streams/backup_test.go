//go:build long

package streams

import (
	"bytes"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	"github.com/warrenmq/warren/test/cluster"
)

func TestRestoreKeepsEntriesOffsetsAndSequences(t *testing.T) {
	w := start(t, cluster.Options{})
	c := connect(t, plain(t, "n1", w.Nodes[0].Stream), "s")
	var size stream.ByteCapacity
	check(t, c.DeclareStream(c.name, stream.NewStreamOptions().SetMaxSegmentSizeBytes(size.MB(1)).SetMaxLengthBytes(size.MB(3))))
	for range 8 { // retention removes the first segments, and the others are in files
		c.publish(nil, []message.StreamMessage{amqp.NewMessage(bytes.Repeat([]byte("x"), 900_000))})
		c.publishMixed()
	}
	c.publish(stream.NewProducerOptions().SetProducerName("p").SetFilter(stream.NewProducerFilter(body)), numbered(0, 10))
	check(t, c.StoreOffset("c", c.name, 700))
	c.awaitOffset("c", 700)
	await(t, "retention has removed the oldest messages", func() bool { return readAll(t, w.Nodes[0], c.name)[0].Offset > 0 })
	file := filepath.Join(t.TempDir(), "backup")
	ctl(t, w.Nodes[1], "backup", file)
	want := readAll(t, w.Nodes[0], c.name)

	other := start(t, cluster.Options{})
	ctl(t, other.Nodes[2], "restore", file)
	for _, n := range other.Nodes {
		got := readAll(t, n, c.name)
		if got[0].Offset == 0 || len(got) < 100 {
			t.Fatalf("%s has %d entries from offset %d; the original has %d from %d", n.Name, len(got), got[0].Offset, len(want), want[0].Offset)
		}
		common := min(len(got), len(want)) // retention may have continued in either cluster
		if !reflect.DeepEqual(got[len(got)-common:], want[len(want)-common:]) {
			t.Errorf("the entries on %s differ from the original", n.Name)
		}
	}
	c = connect(t, plain(t, "n1", other.Nodes[0].Stream), c.name)
	c.awaitOffset("c", 700)
	c.publish(stream.NewProducerOptions().SetProducerName("p").SetFilter(stream.NewProducerFilter(body)), numbered(9, 11))
	isNew := func(m *amqp.Message) bool { return string(m.GetData()) == "10" }
	_, in := c.consume(from(at.First()).SetFilter(stream.NewConsumerFilter([]string{"10"}, false, isNew)))
	got, next := take(t, "the new message", in).offset, int64(want[len(want)-1].Offset+1)
	if got != next {
		t.Errorf("after a duplicate, the new message has offset %d, want %d", got, next)
	}
}
