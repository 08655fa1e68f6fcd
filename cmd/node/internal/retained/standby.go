package retained

import (
	"context"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
)

// Scan sends a request of package mqttcopy to the leader of any queue group, and returns the response. It needs cluster level 5. The
// request has no serial number, so the leader applies no forwards.
func (s *Store) Scan(ctx context.Context, group uint64, request []byte) ([]byte, error) {
	reply, err := s.transport.Call(ctx, group, &mqttstate.RetainedRequest{Scan: request})
	if err != nil {
		return nil, err
	}
	return reply.Scan, nil
}

// frozen reports whether the group belongs to a standby or a fenced cluster. Such a group serves reads without applying the forwards.
func frozen(log leader.Log) (is bool) {
	log.Locked(func(state *queue.State) { is = state.FreezeState().Frozen })
	return is
}
