package amqp091_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
)

// start runs a listener over a broker in memory.
func start(tb testing.TB, change ...func(*amqptest.Config)) (*coretest.Broker, string) {
	tb.Helper()
	b := coretest.New(tb)
	cfg := amqptest.NewConfig(b)
	for _, f := range change {
		f(&cfg)
	}
	return b, amqptest.Serve(tb, cfg)
}

// open is start with one client that has channel 1 open.
func open(tb testing.TB, change ...func(*amqptest.Config)) (*coretest.Broker, *amqptest.Client) {
	tb.Helper()
	b, address := start(tb, change...)
	c := amqptest.Open(tb, address)
	c.Channel(1)
	return b, c
}
