package leader_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// coldLog pretends that messages with the body "cold" are on disk.
type coldLog struct {
	leader.Log
	repairedAt time.Time // they are corrupt until then
}

func (l *coldLog) Message(ref queue.Ref) (queue.Message, bool, error) {
	m, _, err := l.Log.Message(ref)
	if string(m.Body) == "cold" && time.Now().Before(l.repairedAt) {
		return queue.Message{}, false, leader.ErrAwaitsRepair
	}
	return m, string(m.Body) == "cold", err
}

func TestALeaderCountsItsOwnReadsAndWritesByVHost(t *testing.T) {
	for _, stream := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var vhosts stats.VHosts
			counted := func(what, vhost string, want ...uint64) {
				t.Helper()
				synctest.Wait()
				if got := vhosts.Of(vhost).Disk.Row(); !slices.Equal(got, want) {
					t.Errorf("stream %v, %s: reads and writes are %v, want %v", stream, what, got, want)
				}
			}
			r := newRig(t, leader.Config{VHosts: &vhosts})
			r.configure(queue.Settings{Stream: stream})
			r.publish("cold", "cold")
			counted("published", "/", 0, 2)

			r.end()
			r.start(leader.Config{VHosts: &vhosts, Log: new(coldLog)})
			r.publish("warm")
			counted("under the next leader", "/", 0, 3)

			r.sendTo(q1+1, plain("early"))
			counted("before its queue's settings", "", 0, 0)
			if err := r.engine.Configure(t.Context(), q1+1, queue.Settings{VHost: "other", Name: "q"}); err != nil {
				t.Fatal(err)
			}
			counted("with them", "other", 0, 1)

			at, _ := r.attach("a")
			request(t, at, leader.Resumed{}, leader.Subscribe{Sub: 1, Queue: q1, Consumer: reader(9, from(leader.FromFirst))})
			counted("delivered", "/", 2, 3)
		})
	}
}
