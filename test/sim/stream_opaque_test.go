//go:build system

package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	sc "github.com/warrenmq/warren/test/streamclient"
)

// As in RabbitMQ, the broker does not read an entry's properties when it stores the entry.
func TestStreamEntriesAreNotDeduplicatedByMessageIDOrScheduled(t *testing.T) {
	const (
		properties            = "\x00\x53\x73\xc0\x04\x01\xa1\x01m" // the message ID
		applicationProperties = "\x00\x53\x74\xc1\x25\x02\xa1\x0cx-deliver-at\xa1\x142005-01-01T00:00:00Z"
		body                  = "\x00\x53\x75\xa0\x00"
	)
	synctest.Test(t, func(t *testing.T) { // the clock starts in 2000
		withSmallSegments(t, func(c *Cluster) {
			arguments := wire.Table{"x-queue-type": "stream", "x-message-deduplication": true}
			c.Connect("setup", c.Machines[0]).Must(&wire.QueueDeclare{Queue: "events", Durable: true, Arguments: arguments})
			s := openStreamSession(t, c, c.Machines[0])
			defer s.Close()
			s.do(sc.DeclarePublisher, uint8(0), "", "events")
			for id := range uint64(2) {
				s.check(s.Send(sc.Publish, uint8(0), uint32(1), id, sc.Encode([]byte(properties+applicationProperties+body))))
				_, err := s.Expect(sc.PublishConfirm)
				s.check(err)
			}
			s.check(s.SetReadDeadline(time.Now().Add(5 * time.Second)))
			s.replay(2)
		})
	})
}
