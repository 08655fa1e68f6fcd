package workerstate

import (
	"bytes"
	"slices"
)

// Wanted describes a worker that should exist according to the definitions.
type Wanted struct {
	Key            Key
	Revision       uint64
	KeepCheckpoint bool
	Sticky         bool // whether the worker is excluded from rebalancing
	Runnable       bool // neither paused nor malformed; a node without runnable workers is not expected to renew its metadata lease

	KeepCheckpointPrefix string // if set, a checkpoint that starts with this prefix is kept when the worker's parameter changes
}

func (w *Wanted) keeps(checkpoint []byte) bool {
	return w.KeepCheckpoint || (w.KeepCheckpointPrefix != "" && bytes.HasPrefix(checkpoint, []byte(w.KeepCheckpointPrefix)))
}

// Cluster is the meta group leader's view of the processes.
type Cluster struct {
	// Eligible lists, in a stable order, the processes that can take new workers.
	Eligible []Process
	// Keeps reports whether a process may keep its current workers.
	Keeps func(Process) bool
	// Stopped reports whether an earlier owner is known to have stopped the worker, even without a Release command.
	Stopped func(Assignment) bool
	// Balance enables rebalancing. For each kind of worker, the counts per node then end up differing by at most one.
	Balance bool
}

// Plan returns the next commands needed to reconcile the state with the wanted workers.
func (s *State) Plan(wanted []Wanted, c Cluster) (batch []Command) {
	loads := make(map[Kind]load)
	undefined := len(s.records)
	for _, w := range wanted {
		if loads[w.Key.Kind] == nil {
			loads[w.Key.Kind] = make(load)
		}
		r, known := s.records[w.Key]
		if known {
			undefined--
		}
		if owner := r.Owner.Process; owner != (Process{}) {
			loads[w.Key.Kind][owner]++
		}
	}
	for _, w := range wanted {
		r, known := s.records[w.Key]
		to := loads[w.Key.Kind].place(r.Owner.Process, w.Sticky, &c)
		if !known || r.Removed || to != r.Owner.Process || w.Revision > r.Revision {
			batch = append(batch, Command{Action: Assign, Key: w.Key, Assignment: Assignment{to, r.Owner.Generation},
				Revision: w.Revision, KeepCheckpoint: w.keeps(r.Checkpoint)})
		}
	}
	var defined map[Key]bool // needed only after a deletion
	if undefined != 0 {
		defined = make(map[Key]bool, len(wanted))
		for _, w := range wanted {
			defined[w.Key] = true
		}
	}
	assigned := len(batch)
	for key, r := range s.records {
		if defined != nil && !defined[key] && !r.Removed {
			batch = append(batch, Command{Action: Remove, Key: key, Assignment: r.Owner})
		}
		for _, a := range r.Stopping {
			if c.Stopped(a) {
				batch = append(batch, Command{Action: Release, Key: key, Assignment: a})
			}
		}
	}
	slices.SortStableFunc(batch[assigned:], func(a, b Command) int { return a.Key.Compare(b.Key) })
	return batch
}

// load maps each process to its number of workers. Each kind of worker has a separate load.
type load map[Process]int

// place chooses the process for a worker: its current owner if it can stay, or else the least loaded one. It updates the counts.
func (l load) place(owner Process, sticky bool, c *Cluster) Process {
	var least Process
	for i, p := range c.Eligible {
		if i == 0 || l[p] < l[least] {
			least = p
		}
	}
	if owner != (Process{}) && c.Keeps(owner) {
		if !c.Balance || sticky || len(c.Eligible) == 0 || l[owner]-l[least] <= 1 {
			return owner
		}
	}
	l[owner]--
	l[least]++
	return least
}
