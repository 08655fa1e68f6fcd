package edge

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/internal/budget"
)

func TestTheTimeoutOfARetainedRequestExcludesTheWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memoryWait, timeout = 4 * time.Second, time.Second
		e := newTxRig(t).newEdge(2)
		e.publishing = newPublishMemory(budget.New(1))
		other, err := e.publishing.reserve(t.Context(), largeReservation)
		must(t, err)
		time.AfterFunc(memoryWait, func() { e.publishing.release(other) })

		hang := func(ctx context.Context, _ leader.Log, _ *mqttstate.RetainedRequest) (*mqttstate.RetainedReply, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		retain := mqttstate.Retain{Message: mqttstate.Message{Topic: "t", Payload: make([]byte, largeReservation)}}
		transport, began := Retained{Edge: e, Timeout: timeout, Serve: hang}, time.Now()
		_, err = transport.Call(t.Context(), 1, &mqttstate.RetainedRequest{Commands: []mqttstate.Command{retain}})
		if !errors.Is(err, mqttstate.ErrUnavailable) || time.Since(began) != memoryWait+timeout {
			t.Errorf("Call returned %v after %v, want a timeout after %v", err, time.Since(began), memoryWait+timeout)
		}
	})
}
