package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestOnlyItsOwnQueueWaitsForACorruptMessage(t *testing.T) {
	subscribe := func(c leader.Consumer) []leader.Request {
		return []leader.Request{leader.Subscribe{Sub: 1, Queue: q1, Consumer: c}}
	}
	for name, requests := range map[string][]leader.Request{
		"consumer": subscribe(consumer(9)),
		"stream":   subscribe(reader(9, from(leader.FromFirst))),
		"get":      {leader.Get{Sub: 1, Queue: q1}, leader.Get{Sub: 1, Queue: q1}, leader.Get{Sub: 1, Queue: q1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, leader.Config{Log: &coldLog{repairedAt: time.Now().Add(time.Minute)}})
				r.configure(queue.Settings{Stream: name == "stream"})
				r.publish("before", "cold", "after")
				at, out := r.attach("a")
				request(t, at, leader.Resumed{})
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
		})
	}
}
