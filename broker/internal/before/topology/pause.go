package topology

import (
	"cmp"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// PauseQueue stops or resumes deliveries from a queue. The command is idempotent.
type PauseQueue struct {
	VHost, Name string
	Paused      bool
}

func (PauseQueue) command() {}

// RequirePausing returns an error if the cluster level is too low for PauseQueue. Older nodes cannot decode that command, so call
// RequirePausing before proposing it.
func (t *Topology) RequirePausing() error { return t.RequireLevel(level.Third, "pausing a queue") }

func (t *Topology) pauseQueue(c PauseQueue) (Result, error) {
	if err := t.RequirePausing(); err != nil {
		return Result{}, err
	}
	v, err := t.vhost(c.VHost)
	if err != nil {
		return Result{}, err
	}
	old := v.queues[c.Name]
	if old == nil {
		return Result{}, notFound(queueNamed(c.VHost, c.Name))
	}
	if old.Paused == c.Paused {
		return Result{Queue: old}, nil
	}
	now := *old // copy, because readers may still hold the old value
	now.Paused = c.Paused
	t.forget(old)
	t.keep(v, &now)
	t.revisions++
	return Result{Queue: &now, Changes: []Change{{Kind: QueueChanged, VHost: v.name, Queue: &now}}}, nil
}

// PausedQueues lists the paused queues of all virtual hosts, sorted by ID.
func (t *Topology) PausedQueues() []*Queue {
	return slices.SortedFunc(maps.Values(t.paused), func(a, b *Queue) int { return cmp.Compare(a.ID, b.ID) })
}
