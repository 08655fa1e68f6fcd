package amqpclient

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/budget"
)

func TestADeliveryWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := budget.New(1 << 20)
		otherLink := memory.Account(budget.Publishing, "/")
		otherLink.Charge(1 << 20)
		client, server := net.Pipe()
		s := newScript(t, server)
		go s.greet()
		conn := must(Dial(t.Context(), mustParse(t, "amqp://host"), Config{Dialer: dialerOf(client), Memory: memory, MemoryVHost: "/"}))
		defer conn.Abort()
		answer[*wire.ChannelOpen](s, &wire.ChannelOpenOk{})
		consumer := s.consume(must(conn.Channel(t.Context())))
		go s.write(withContent(&wire.BasicDeliver{ConsumerTag: "c", DeliveryTag: 1}, noProperties, make([]byte, 2*memoryStep)))
		began := time.Now()
		time.AfterFunc(time.Minute, otherLink.Close)
		must(consumer.Receive(t.Context(), nil))
		synctest.Wait()
		if held := memory.Status().Uses[budget.Publishing].Bytes; held != 0 || time.Since(began) != time.Minute {
			t.Errorf("the delivery arrived after %v, and %d bytes are still counted", time.Since(began), held)
		}
	})
}
