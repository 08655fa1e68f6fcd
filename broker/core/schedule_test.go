package core_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

func TestDeliverAtHeaderIsIgnoredBelowClusterLevel3(t *testing.T) {
	for _, test := range []struct {
		level              uint64
		value              any
		scheduled, refused bool
	}{
		{level.Second, int64(900_000_000_000), false, false},
		{level.Second, "tomorrow", false, false},
		{level.Third, int64(900_000_000_000), true, false},
		{level.Third, "tomorrow", false, true},
	} {
		withQueue(t, nil, func(f *fixture) {
			f.backend.SetLevel(test.level)
			properties, err := wire.Properties{Headers: wire.Table{message.DeliverAt: test.value}}.Append(nil)
			if err != nil {
				f.Fatal(err)
			}
			p := &core.Publication{Message: queue.Message{RoutingKey: "q", Properties: properties}, View: *message.Stored(properties)}
			err = f.session.Route(f.ctx, p)
			_, scheduled := p.Message.Extensions.Get(queue.ExtensionSchedule)
			if refused := err != nil && core.Classify(err).Kind == core.PreconditionFailed; scheduled != test.scheduled || refused != test.refused {
				f.Errorf("%+v: scheduled %v, error %v", test, scheduled, err)
			}
		})
	}
}
