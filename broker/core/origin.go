package core

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/inflight"
)

// resolveOrigin sets k.Origin, which tells a shovel, federation link or migration where its consumer starts. For a stream, it first
// resolves a start position such as "next" to a fixed offset. It does nothing for other clients.
func (k *Subscriber) resolveOrigin(ctx context.Context) error {
	c := k.session.c
	if !c.mover || c.cfg.ClusterID == nil {
		return nil
	}
	var o origin.Origin
	if k.Queue.Stream() {
		seq, err := k.firstSeq(ctx)
		if err != nil {
			return aboutQueue(k.Queue.VHost, k.Queue.Name, err)
		}
		k.start = leader.Start{From: leader.FromSeq, Seq: seq}
		o = origin.Origin{Stream: origin.StreamIdentity(c.cfg.ClusterID(), uint64(k.Queue.ID)), Offset: int64(seq - 1)}
	}
	k.Origin = o.String()
	return nil
}

// firstSeq returns the sequence number at which a stream consumer would start. To ask the leader, it briefly subscribes without credit.
func (k *Subscriber) firstSeq(ctx context.Context) (uint64, error) {
	if k.start.From == leader.FromSeq {
		return k.start.Seq, nil
	}
	c := k.session.c
	ctx, cancel := c.CallContext(ctx)
	defer cancel()
	sub, err := c.b.Subscribe(ctx, k.Queue.ID, leader.Consumer{Start: k.start}, inflight.Unlimited, noDeliveries{})
	if err != nil {
		return 0, err
	}
	defer sub.Release(leader.Requeue)
	if reader, ok := sub.(interface{ NextSeq() uint64 }); ok && reader.NextSeq() > 0 {
		return reader.NextSeq(), nil
	}
	return 0, leader.ErrUnavailable
}

type noDeliveries struct{}

func (noDeliveries) Deliver([]leader.Delivery) {}
func (noDeliveries) Cancelled(error)           {}
