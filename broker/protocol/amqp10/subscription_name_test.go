package amqp10

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/wire10"
)

// Version 0.5.0 derived this name. Unicode 17 added U+20C1.
func TestADurableSubscriptionKeepsItsQueueInEveryUnicodeVersion(t *testing.T) {
	s := &session{c: &conn{open: &wire10.Open{ContainerID: "é\u20c1"}}}
	if got, want := s.namedSubscription("é\u20c1", true, false, false).queue, jmstopic.QueuePrefix+"__-eac1e5eeed150c17cc30965fccdf1f35"; got != want {
		t.Errorf("the queue is %q, want %q", got, want)
	}
}
