package core

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// partitionTimeout extends the timeout of a super stream's creation for each partition.
const partitionTimeout = 20 * time.Millisecond

// atomic reports whether the cluster can create and delete a super stream with one command.
func (ss SuperStreams) atomic() (ok bool) {
	ss.Session.c.cfg.Definitions.View(func(t *topology.Topology) { ok = t.Level() >= level.Fifth })
	return ok
}

func (ss SuperStreams) createAtomically(ctx context.Context, spec *SuperStreamSpec, args map[string]any) error {
	s, c := ss.Session, ss.Session.c
	if err := c.awaitCleanup(ctx, Cleanup.AwaitExchangeCleanup, spec.Name); err != nil {
		return err
	}
	command := topology.CreateSuperStream{VHost: s.vhost(), Name: spec.Name, User: c.identity.Name, Arguments: args}
	for i, name := range spec.Partitions {
		if err := c.awaitCleanup(ctx, Cleanup.AwaitQueueCleanup, name); err != nil {
			return err
		}
		command.Partitions = append(command.Partitions, topology.Partition{Name: name, BindingKey: spec.BindingKeys[i]})
	}
	var first topology.Queue // stands for all partitions, which have the same arguments
	if len(command.Partitions) > 0 {
		first = command.Queue(command.Partitions[0])
		if err := c.view(func(t *topology.Topology) error { return prepareQueueArguments(t, &first, nil) }); err != nil {
			return err
		}
		command.Arguments = first.Arguments
	}
	c.cfg.Stats.AddChurn(stats.QueueDeclared, len(command.Partitions))
	ctx, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout+time.Duration(len(command.Partitions))*partitionTimeout)
	defer cancel()
	r, err := c.cfg.Definitions.Apply(c.asActor(ctx), command)
	for _, change := range r.Changes {
		c.reportChange(change)
		if q := change.Queue; change.Kind == topology.QueueAdded {
			s.warnOfArguments(arguments.Queue, q.Name, c.queueWarnings(command.Arguments, q))
		}
	}
	switch {
	case err != nil:
		return s.explainRefusal(&first, err)
	case r.Created:
		return nil
	case r.Queue != nil:
		return StreamAdmin{s}.exists("partition", r.Queue.Name)
	}
	return StreamAdmin{s}.exists("super stream", spec.Name)
}

func (ss SuperStreams) deleteAtomically(ctx context.Context, name string, serial uint64, partitions []string) error {
	c := ss.Session.c
	command := topology.DeleteSuperStream{VHost: c.Info.VHost, Name: name, Serial: serial}
	c.cfg.Definitions.View(func(t *topology.Topology) {
		for _, partition := range partitions {
			if q := t.Queue(command.VHost, partition); q != nil {
				command.Partitions = append(command.Partitions, q.ID)
			}
		}
	})
	return c.paceCall(ctx, func(ctx context.Context) error {
		r, err := c.cfg.Definitions.Apply(c.asActor(ctx), command)
		for _, change := range r.Changes {
			if change.Kind != topology.BindingRemoved { // as for the deletion of a single queue or exchange
				c.reportChange(change)
			}
		}
		return err
	})
}
