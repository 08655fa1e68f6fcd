package amqp091_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
)

// start runs a listener backed by an in-memory broker.
func start(tb testing.TB, change ...func(*amqptest.Config)) (*coretest.Broker, string) {
	tb.Helper()
	b := coretest.New(tb)
	cfg := amqptest.NewConfig(b)
	for _, f := range change {
		f(&cfg)
	}
	return b, amqptest.Serve(tb, cfg)
}

// open starts an in-memory broker, connects a client and opens channel 1.
func open(tb testing.TB, change ...func(*amqptest.Config)) (*coretest.Broker, *amqptest.Client) {
	tb.Helper()
	b, address := start(tb, change...)
	c := amqptest.Open(tb, address)
	c.Channel(1)
	return b, c
}
