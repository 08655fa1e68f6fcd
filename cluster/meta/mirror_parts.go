package meta

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/workerstate"
	pb "github.com/warrenmq/warren/proto"
)

// Mirror applies a command of a standby's follower, and waits until this node has applied it. It fails with pair.ErrChanged unless the
// cluster is a standby in the given epoch. After any other error, the command may still be applied, but not after a later one.
func (s *MQTTStore) Mirror(ctx context.Context, epoch uint64, c mqttstate.Command) error {
	batch := mqttstate.AppendHeader(nil, mqttstate.Header{Now: s.cfg.Clock.Now(), Process: s.process, Limits: s.Limits()})
	out := s.proposer.propose(ctx, &pb.MetaCommand{FollowerEpoch: epoch, Body: &pb.MetaCommand_Mqtt{Mqtt: mqttstate.AppendCommand(batch, c)}})
	switch {
	case out.err != nil:
		return out.err
	case len(out.mqtt) != 1: // this node received the command as part of a snapshot
		return fmt.Errorf("%w: the result of the change is unknown", ErrUnavailable)
	}
	return out.mqtt[0].Err
}

// Mirror applies commands of a standby's follower, and waits until this node has applied them. It fails with pair.ErrChanged unless the
// cluster is a standby in the given epoch.
func (w *WorkerStore) Mirror(ctx context.Context, epoch uint64, batch []workerstate.Command) error {
	body := &pb.MetaCommand_Workers{Workers: workerstate.EncodeBatch(batch)}
	return w.proposer.propose(ctx, &pb.MetaCommand{FollowerEpoch: epoch, Body: body}).err
}
