package nodetest_test

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/node/nodetest"
	"github.com/warrenmq/warren/test/shipped"
)

type anonymous struct{}

func (anonymous) Mechanism() string { return "ANONYMOUS" }
func (anonymous) Response() string  { return "" }

func TestNodesHaveTheServersDefaults(t *testing.T) {
	var cfg node.Config
	broker := nodetest.Start(t, nodetest.WithConfig(func(c *node.Config) { cfg = *c }))
	shipped.Check(t, cfg, shipped.Deviations{ // the package comment lists them too
		"Metrics":        "the default port is fixed, and tests run in parallel",
		"StopTimeout":    "a slow machine must not fail a test",
		"World.Segments": "segments are preallocated, so small ones save disk space",
	})
	conn, err := amqp.DialConfig(broker.URL(), amqp.Config{SASL: []amqp.Authentication{anonymous{}}})
	must(t, err)
	must(t, conn.Close())
}
