package core_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// AMQP frames cannot carry an oversized routing key or oversized headers, so Route must reject them when they come from other protocols.
func TestRoutingRejectsAnOversizedRoutingKeyOrHeadersOrBody(t *testing.T) {
	withQueue(t, func(c *core.Config) { c.MaxPropertyBytes, c.MaxMessageBytes = 100, 1000 }, func(f *fixture) {
		for want, m := range map[string]queue.Message{
			"routing key of 256 bytes": {RoutingKey: strings.Repeat("k", 256)},
			"headers of 101 bytes":     {Properties: make([]byte, 101)},
			"message size 1001":        {Body: make([]byte, 1001)},
		} {
			err := f.session.Route(f.ctx, &core.Publication{Message: m})
			if err == nil || core.Classify(err).Kind != core.PreconditionFailed || !strings.Contains(err.Error(), want) {
				f.Errorf("got %v, want an error about %s", err, want)
			}
		}
	})
}

func TestAliasKeysAreUsedForRoutingButNotForAuthorization(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		if err := f.session.Bind(f.ctx, topology.Binding{Source: "amq.topic", Destination: "q", RoutingKey: "a/b"}); err != nil {
			f.Fatal(err)
		}
		f.backend.Topic = &auth.TopicPermission{Write: `^a\.b$`}
		p := &core.Publication{Message: queue.Message{Exchange: "amq.topic", RoutingKey: "a.b"}, AliasKeys: []string{"a/b"}}
		if err := f.session.Route(f.ctx, p); err != nil || len(p.Route.Queues) != 1 {
			f.Errorf("routed to %d queues, error %v", len(p.Route.Queues), err)
		}
		p.Message.RoutingKey, p.AliasKeys = "a/b", []string{"a.b"}
		if err := f.session.Route(f.ctx, p); err == nil || core.Classify(err).Kind != core.AccessRefused {
			f.Errorf("got %v, want a refusal", err)
		}
	})
}
