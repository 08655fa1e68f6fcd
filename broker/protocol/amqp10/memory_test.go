package amqp10_test

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

// costlyMap returns a map with n elements. Each element occupies 1 byte when encoded and 40 bytes when decoded.
func costlyMap(n int) wire10.Map {
	list := make(wire10.List, n)
	for i := range list {
		list[i] = wire10.List{}
	}
	return wire10.Map{{Key: wire10.Symbol("x-a"), Value: list}}
}

func liveBytes() int64 {
	synctest.Wait()
	runtime.GC()
	runtime.GC() // a second collection empties the sync.Pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestAttachFramesAreLimitedByDecodedSize(t *testing.T) {
	for name, change := range map[string]func(*wire10.Attach){
		"elements": func(a *wire10.Attach) { a.Properties = costlyMap(900) },
		"selector": func(a *wire10.Attach) {
			a.Source = amqp10test.JMSSource("/queues/q", strings.Repeat("a=b OR ", 110)+"a=1")
		},
	} {
		run(t, func(t *testing.T, r *rig) {
			r.cfg.MaxLinks = 400
			r.declare("q")
			c := r.connect()
			for handle := range uint32(r.cfg.MaxLinks) {
				a := &wire10.Attach{Handle: handle, Role: wire10.Receiver, Source: sourceAt("/queues/q")}
				change(a)
				c.Send(0, a)
				if end, ok := c.Next().Body.(*wire10.End); ok {
					expectCondition(t, end.Error, wire10.ResourceLimitExceeded)
					return
				}
			}
			t.Errorf("%s: all links were attached", name)
		})
	}
}

func TestPendingDeliveriesKeepNoDecodedValues(t *testing.T) {
	costly := costlyMap(25_000) // 1 MB when decoded
	state := wire10.Modified{MessageAnnotations: costly}
	for name, send := range map[string]func(c *amqp10test.Client, handle uint32){
		"held": func(c *amqp10test.Client, _ uint32) {
			transfer := c.Transfer(0)
			transfer.State = state
			c.Send(0, transfer, amqp10test.Data("x"))
		},
		"partial": func(c *amqp10test.Client, handle uint32) {
			c.AttachSender(handle, "")
			transfer := c.Transfer(handle)
			transfer.State, transfer.More = wire10.TransactionalState{TxnID: []byte("id"), Outcome: state}, true
			c.Send(0, transfer)
		},
		"unconfirmed": func(c *amqp10test.Client, handle uint32) {
			a := amqp10test.SenderAttach(handle, "/queues/fast")
			a.Properties = costly
			c.Send(0, a)
			amqp10test.Expect[*wire10.Attach](c)
			amqp10test.Expect[*wire10.Flow](c)
			c.Publish(handle, amqp10test.Data("x"))
			c.Send(0, &wire10.Detach{Handle: handle, Closed: true})
			amqp10test.Expect[*wire10.Detach](c)
		},
	} {
		run(t, func(t *testing.T, r *rig) {
			r.HoldConfirms()
			c, _ := r.connectDuringAlarm()
			before := liveBytes()
			for i := range uint32(10) {
				send(c, i+2)
			}
			if grown := liveBytes() - before; grown > 5<<20 {
				t.Errorf("10 %s deliveries keep %d bytes", name, grown)
			}
		})
	}
}
