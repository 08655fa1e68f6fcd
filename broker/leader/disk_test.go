package leader_test

import (
	"cmp"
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
	repairedAt time.Time // time until which reads of cold messages report corruption
	failure    error     // replaces that error
}

func (l *coldLog) Message(ref queue.Ref) (queue.Message, bool, error) {
	m, _, err := l.Log.Message(ref)
	if string(m.Body) == "cold" && time.Now().Before(l.repairedAt) {
		return queue.Message{}, false, cmp.Or(l.failure, leader.ErrAwaitsRepair)
	}
	return m, string(m.Body) == "cold", err
}

func (l *coldLog) Encoded(ref queue.Ref) ([]byte, error) {
	if _, _, err := l.Message(ref); err != nil {
		return nil, err
	}
	return l.Log.Encoded(ref)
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
			must(t, r.engine.Configure(t.Context(), q1+1, queue.Settings{VHost: "other", Name: "q"}))
			counted("with them", "other", 0, 1)

			r.connect("a", subscription(1, reader(9, from(leader.FromFirst))))
			counted("delivered", "/", 2, 3)
		})
	}
}

func TestCorruptMessageBlocksOnlyItsOwnQueue(t *testing.T) {
	subscribe := func(c leader.Consumer) []leader.Request {
		return []leader.Request{subscription(1, c)}
	}
	for name, requests := range map[string][]leader.Request{
		"consumer": subscribe(consumer(9)),
		"stream":   subscribe(reader(9, from(leader.FromFirst))),
		"get":      {leader.Get{Sub: 1, Queue: q1}, leader.Get{Sub: 1, Queue: q1}, leader.Get{Sub: 1, Queue: q1}},
	} {
		subtest(t, name, func(t *testing.T) {
			r := newRig(t, leader.Config{Log: &coldLog{repairedAt: time.Now().Add(time.Minute)}})
			r.configure(queue.Settings{Stream: name == "stream"})
			r.publish("before", "cold", "after")
			at, out := r.connect("a")
			request(t, at, requests...)
			time.Sleep(30 * time.Second)
			select {
			case <-r.done:
				t.Fatal("the engine stopped")
			default:
			}
			early, late := []string{"1:subscribed <nil>", "1:before"}, []string{"1:cold", "1:after"}
			if name == "get" {
				early, late = []string{"1:got true before left 2"}, []string{"1:got true cold left 1", "1:got true after left 0"}
			}
			want(t, "before the repair", out.take(), early...)
			time.Sleep(time.Minute)
			want(t, "after the repair", out.take(), late...)
		})
	}
}

func TestMessageGroupsAndFiltersWaitUntilACorruptMessageIsRepaired(t *testing.T) {
	for _, name := range []string{"filter", "groups", "groups with basic.get"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var settings queue.Settings
				if name != "filter" {
					settings.GroupKey = queue.GroupByRoutingKey
				}
				g := newEdgeRig(t, &coldLog{repairedAt: time.Now().Add(time.Minute)}, settings)
				g.publishKeyed("before cold clean")
				early, late := "1:before", "1:cold 1:clean"
				switch name {
				case "filter":
					g.consumeFiltered(1, 9, "color IS NULL")
				case "groups":
					g.consume(1, 9)
				default:
					g.do(leader.Get{Sub: 1, Queue: q1}, leader.Get{Sub: 1, Queue: q1})
					early, late = "1:got true before left 2", "1:got true cold left 1"
				}
				time.Sleep(30 * time.Second)
				select {
				case <-g.done:
					t.Fatal("the engine stopped")
				default:
				}
				g.expect("before the repair", early)
				time.Sleep(time.Minute)
				g.expect("after the repair", late)
			})
		})
	}
}
