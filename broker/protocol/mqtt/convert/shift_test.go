package convert

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestShiftQueueChangesOnlyDirectMessages(t *testing.T) {
	naming := func(id queue.ID) queue.Extensions {
		m := Message{}
		m.Topic, m.Direct.Queue = "a/b", id
		return queue.Extensions(nil).AppendOwner(7).Append(queue.ExtensionMQTT, appendOriginal(nil, &m))
	}
	for _, c := range []struct {
		id, want queue.ID
		shift    int64
	}{{5, 305, 300}, {305, 5, -300}, {0, 0, 300}} {
		if got := (Converter{}).ShiftQueue(naming(c.id), c.shift); !bytes.Equal(got, naming(c.want)) {
			t.Errorf("queue %d shifted by %d: %x, want %x", c.id, c.shift, got, naming(c.want))
		}
	}
}
