package deadletter

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestDeadLetteringPreservesExtensions(t *testing.T) {
	for name, c := range map[string]struct {
		settings queue.Settings
		to       *leader.Destination
	}{
		"dead-lettered":        {settings: letters},
		"delayed":              {settings: queue.Settings{VHost: "/", Name: "amq.delayed.x", Delays: "x"}},
		"moved to a queue":     {letters, &leader.Destination{Queue: "q2"}},
		"moved to an exchange": {letters, &leader.Destination{Exchange: "dlx"}},
	} {
		dead, p, to := expired, &fakePublisher{}, []queue.ID{2}
		dead.To, dead.Message.Extensions = c.to, queue.Extensions(nil).Append(queue.ExtensionMQTT, []byte("a/b"))
		routed(t, &fakeRoutes{queues: to, after: to, byDefault: to}, p, c.settings, dead, 0, nil)
		want := dead.Message
		if c.to != nil && c.to.Queue != "" {
			xdeath.MarkMovedTo(&want, c.to.Queue)
		}
		if len(p.got) != 1 || !bytes.Equal(p.got[0].m.Extensions, want.Extensions) {
			t.Errorf("%s: published %+v", name, p.got)
		}
	}
}
