package amqp091

import (
	"bytes"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

func TestTheFullKeyHeaderIsSentOnlyIfItFitsInAFrame(t *testing.T) {
	for keyBytes, want := range map[int]bool{4000: true, 4096: false} {
		properties, err := (&wire.Properties{Headers: wire.Table{wire.FullKeyHeader: strings.Repeat("k", keyBytes), "other": "kept"}}).Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		w := writer{frameMax: 4096}
		if err := w.encodeContent(1, &queue.Message{Properties: properties}); err != nil {
			t.Fatal(err)
		}
		if len(w.buf) > 4096 || bytes.Contains(w.buf, []byte(wire.FullKeyHeader)) != want || !bytes.Contains(w.buf, []byte("kept")) {
			t.Errorf("a key of %d bytes gives the frame %.100q of %d bytes", keyBytes, w.buf, len(w.buf))
		}
	}
}
