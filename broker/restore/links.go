package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// checkpointsAtOnce is how many checkpoints share a log entry.
	checkpointsAtOnce = 256
	assignmentPoll    = 50 * time.Millisecond
)

// Workers is the replicated state of shovels and federation links.
type Workers interface {
	Read(read func(*workerstate.State))
	// Apply reports for each command whether it was accepted.
	Apply(ctx context.Context, batch []workerstate.Command) ([]bool, error)
}

// Links backs up and restores the checkpoints of shovels and federation links.
type Links struct {
	Definitions core.Definitions
	Workers     Workers
	ClusterID   func() string
}

func shovelsOf(t *topology.Topology) map[workerstate.Key]topology.Parameter {
	shovels := make(map[workerstate.Key]topology.Parameter)
	for _, p := range t.Parameters() {
		if p.Component == topology.ShovelComponent {
			shovels[workerstate.Key{Kind: workerstate.Shovel, VHost: p.VHost, Name: p.Name}] = p
		}
	}
	return shovels
}

// Checkpoints returns the checkpoints of one virtual host, or of all if the name is empty. Call it before capturing the queues. Otherwise a
// shovel could forward messages after its destination was captured but before its checkpoint was read. The backup of the destination would
// lack those messages, and the restored shovel would not send them again.
func (l *Links) Checkpoints(vhost string) (list []*backup.Checkpoint) {
	l.Workers.Read(func(s *workerstate.State) {
		for r := range s.Records() {
			if len(r.Checkpoint) > 0 && (vhost == "" || r.Key.VHost == vhost) {
				list = append(list, &backup.Checkpoint{Key: r.Key, Data: r.Checkpoint})
			}
		}
	})
	cluster := l.ClusterID()
	l.Definitions.View(func(t *topology.Topology) {
		shovels := shovelsOf(t)
		for _, c := range list {
			if c.Kind == workerstate.Shovel {
				exportShovel(t, cluster, shovels[c.Key], c)
			}
		}
	})
	slices.SortFunc(list, func(a, b *backup.Checkpoint) int { return a.Compare(b.Key) })
	return slices.DeleteFunc(list, func(c *backup.Checkpoint) bool { return len(c.Data) == 0 })
}

// exportShovel converts a shovel's checkpoint to a form that another cluster can import.
func exportShovel(t *topology.Topology, cluster string, p topology.Parameter, c *backup.Checkpoint) {
	link, defined := t.Link(c.VHost, topology.ShovelComponent, c.Name)
	if !defined { // it was just deleted
		c.Data = nil
		return
	}
	data, err := shovel.MoveCheckpoint(p, c.Data, link.Revision, 0, func(identity string) string {
		if q := t.QueueByID(queue.ID(origin.QueueOf(identity, cluster))); q != nil {
			c.StreamVHost, c.Stream = q.VHost, q.Name
		}
		return identity
	})
	if err == nil { // on error, back up the checkpoint unchanged rather than fail the backup; the restore reports the problem
		c.Data = data
	}
}

// checkpointLoader restores checkpoints. The definitions must already be imported, and the restore of the source
// streams must have begun.
type checkpointLoader struct {
	service   *Service
	backup    uint64
	overwrite bool

	shovels   map[workerstate.Key]topology.Parameter // nil until the first checkpoint
	revisions map[workerstate.Key]uint64             // the revision of every defined shovel and federation link
	pending   []*backup.Checkpoint
	counts    Counts
}

func (l *checkpointLoader) readDefinitions(t *topology.Topology) {
	l.shovels, l.revisions = shovelsOf(t), make(map[workerstate.Key]uint64)
	for _, spec := range slices.Concat(new(shovel.Provider).Specs(t), new(federation.Provider).Specs(t)) {
		link, _ := t.Link(spec.Key.VHost, spec.Key.Kind.Component(), spec.Parameter)
		l.revisions[spec.Key] = link.Revision
	}
}

func (l *checkpointLoader) add(ctx context.Context, c *backup.Checkpoint) error {
	if l.service.Links == nil {
		return fmt.Errorf("%w: this server has no shovels or federation links", ErrInvalid)
	}
	if l.shovels == nil {
		l.service.Definitions.View(l.readDefinitions)
	}
	if c.Kind == workerstate.Shovel {
		if err := l.importShovel(ctx, c); err != nil {
			l.counts.fail(fmt.Errorf("shovel %q in virtual host %q: %w", c.Name, c.VHost, err))
			return nil
		}
	} else if _, defined := l.revisions[c.Key]; !defined { // no policy in this cluster defines the link
		return nil
	}
	l.pending = append(l.pending, c)
	if len(l.pending) < checkpointsAtOnce {
		return nil
	}
	return l.flush(ctx)
}

// importShovel adapts a shovel's checkpoint to this cluster. It keeps a stream offset only if the stream is restored from the same backup.
// Otherwise the shovel reads the stream from the beginning.
func (l *checkpointLoader) importShovel(ctx context.Context, c *backup.Checkpoint) error {
	p, defined := l.shovels[c.Key]
	if !defined {
		return errors.New("it is not defined")
	}
	id, err := l.service.numberedQueue(ctx, Name{VHost: c.StreamVHost, Name: c.Stream}, l.backup)
	if err != nil {
		return err
	}
	c.Data, err = shovel.MoveCheckpoint(p, c.Data, 0, l.revisions[c.Key], func(identity string) string {
		if id == 0 {
			return identity
		}
		return origin.StreamIdentity(l.service.Links.ClusterID(), uint64(id))
	})
	return err
}

// flush stores the pending checkpoints. It waits until the meta leader has assigned each worker to a node, because a save requires that.
func (l *checkpointLoader) flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for len(l.pending) > 0 {
		var batch []workerstate.Command
		l.service.Links.Workers.Read(func(s *workerstate.State) { batch = l.plan(s) })
		var err error
		if len(batch) > 0 {
			err = l.apply(ctx, batch)
		}
		if err == nil && len(l.pending) > 0 {
			wait.Sleep(ctx, assignmentPoll)
			err = ctx.Err()
		}
		if err != nil {
			c := l.pending[0]
			return fmt.Errorf("restore the progress of %s %q in virtual host %q: %w", c.Kind, c.Name, c.VHost, err)
		}
	}
	return nil
}

// plan returns the commands that store the pending checkpoints. It counts and drops any whose stored version is equal or must be kept.
func (l *checkpointLoader) plan(s *workerstate.State) (batch []workerstate.Command) {
	l.pending = slices.DeleteFunc(l.pending, func(c *backup.Checkpoint) (done bool) {
		r, known := s.Record(c.Key)
		switch {
		case !known || r.Removed || r.Revision < l.revisions[c.Key]:
		// Count the checkpoint as restored if it is already stored. Do the same if a federation link has made its own checkpoint, because
		// that one describes the upstream better than the backup's.
		case bytes.Equal(r.Checkpoint, c.Data), len(r.Checkpoint) > 0 && c.Kind == workerstate.Federation:
			l.counts.Restored++
			return true
		case len(r.Checkpoint) > 0 && !l.overwrite:
			l.counts.Kept++
			return true
		default: // use the highest Sequence, so that the running worker cannot overwrite this checkpoint before it restarts
			batch = append(batch,
				workerstate.Command{Action: workerstate.Save, Key: c.Key, Assignment: r.Owner, Sequence: math.MaxUint64, Checkpoint: c.Data},
				workerstate.Command{Action: workerstate.Restart, Key: c.Key})
		}
		return false
	})
	return batch
}

func (l *checkpointLoader) apply(ctx context.Context, batch []workerstate.Command) error {
	accepted, err := l.service.Links.Workers.Apply(ctx, batch)
	if err != nil {
		return err
	}
	for i, command := range batch {
		if command.Action == workerstate.Save && accepted[i] {
			l.counts.Restored++
			l.pending = slices.DeleteFunc(l.pending, func(c *backup.Checkpoint) bool { return c.Key == command.Key })
		}
	}
	return nil
}
