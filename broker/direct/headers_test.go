package direct

import (
	"bytes"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// Dead-lettering can grow the headers of a message beyond frame_max.
func TestGetReturnsHeadersLargerThanAFrame(t *testing.T) {
	r := newRig(t)
	properties, err := wire.Properties{Headers: wire.Table{"large": strings.Repeat("x", 200_000)}}.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Publish(t.Context(), []queue.ID{r.Queue("/", "q").ID}, &queue.Message{Properties: properties}, confirm.Receipt{}); err != nil {
		t.Fatal(err)
	}
	c := r.open(t, r.guest)
	defer c.Close()
	if m, ok, err := c.Get("q", true); err != nil || !ok || !bytes.Equal(m.Properties, properties) {
		t.Errorf("Get: %d bytes of properties, %v, %v", len(m.Properties), ok, err)
	}
}
