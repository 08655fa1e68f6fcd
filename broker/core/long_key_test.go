package core_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func TestAShortenedKeyIsRestoredForRoutingAndAuthorization(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		full := strings.Repeat("k", 300) + ".end"
		if err := f.session.Bind(f.ctx, topology.Binding{Source: "amq.topic", Destination: "q", RoutingKey: "*.end"}); err != nil {
			f.Fatal(err)
		}
		properties, err := (&wire.Properties{Headers: wire.Table{wire.FullKeyHeader: full}}).Append(nil)
		if err != nil {
			f.Fatal(err)
		}
		expect := func(key string, queues int, refused bool) {
			f.Helper()
			p := &core.Publication{Message: queue.Message{Exchange: "amq.topic", RoutingKey: key, Properties: properties}, View: *message.Stored(properties)}
			if err := f.session.Route(f.ctx, p); (err != nil) != refused || (err == nil && len(p.Route.Queues) != queues) {
				f.Errorf("a key of %d bytes is routed to %d queues, error %v", len(key), len(p.Route.Queues), err)
			}
		}
		expect(full, 1, false)
		expect(full[:255], 1, false)
		expect(full[:254], 0, false)
		expect(full[:256], 0, true)
		f.backend.Topic = &auth.TopicPermission{Write: "^k+$"}
		expect(full[:255], 0, true)
		f.backend.SetLevel(level.Third)
		expect(full[:255], 0, false)
		expect(full, 0, true)
	})
}
