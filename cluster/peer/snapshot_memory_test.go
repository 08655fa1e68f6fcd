package peer

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/cluster/internal/overdraft"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/internal/budget"
	pb "github.com/warrenmq/warren/proto"
)

func TestOneSnapshotBodyAtATimeOverdrawsTheBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		gate, part := overdraft.NewGate(budget.New(1)), bytes.Repeat([]byte{1}, snapshotChunkBytes)
		received := make(chan *bodyAssembler, 2)
		for range 2 {
			go func() {
				a := &bodyAssembler{memory: appendMemory{gate: gate}}
				for _, b := range []*pb.RaftSnapshotBody{{Data: part, More: true}, {Data: []byte{2}}} {
					if err := a.add(t.Context(), b); err != nil {
						t.Error(err)
					}
				}
				received <- a
			}()
		}
		for range 2 {
			synctest.Wait()
			if len(received) != 1 {
				t.Fatalf("%d bodies are in memory, want 1", len(received))
			}
			a := <-received
			if !bytes.Equal(a.join(), append(bytes.Clone(part), 2)) {
				t.Error("the body differs from its parts")
			}
			a.reset()
		}
		if gate.Held() != 0 {
			t.Errorf("%d bytes are still held", gate.Held())
		}
	})
}

func TestGroupsShareOnePayloadTurnPerPeer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := startNode(t, memconn.New(), voters[0], 1)
		first, second := n.transports.Transport(1), n.transports.Transport(2)
		_, err := first.AwaitPayloadTurn(voters[1])
		must(t, err)
		_, err = second.AwaitPayloadTurn(voters[2])
		must(t, err)
		go func() {
			synctest.Wait()
			second.Close()
		}()
		_, err = second.AwaitPayloadTurn(voters[1])
		if !errors.Is(err, ErrTransportClosed) {
			t.Errorf("got %v, want a wait until the transport closes", err)
		}
	})
}
