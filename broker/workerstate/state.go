// Package workerstate holds the replicated state of workers (shovels and federation links). For each worker, it stores the owning process
// and a checkpoint. The package is part of the meta group's state machine, and uses no clocks, goroutines or I/O.
//
// Every assignment has a generation number that is unique in the cluster. When a worker is reassigned, the previous assignment moves to
// Record.Stopping. Only the owner and the processes on that list can save a checkpoint. The new owner starts only when the list is empty,
// so no earlier owner can replace the checkpoint that it starts from.
package workerstate

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

// MaxCheckpointBytes is the size limit of a checkpoint.
const MaxCheckpointBytes = 1 << 10

// FenceAfter is how long a process may keep running its workers after losing the metadata lease. The meta leader relies on it to conclude
// that an unreachable process has stopped its workers, so the value must be the same on all nodes.
const FenceAfter = 5 * time.Second

// Kind is the type of a worker.
type Kind string

// The kinds of worker. The values are persisted and must not change.
const (
	Shovel     Kind = "shovel"
	Federation Kind = "federation"
)

// Component returns the component name of the runtime parameters that define this kind of worker.
func (k Kind) Component() string {
	if k == Shovel {
		return topology.ShovelComponent
	}
	return topology.UpstreamComponent
}

// Key identifies a worker.
type Key struct {
	Kind        Kind
	VHost, Name string
}

// Compare orders keys by kind, virtual host and name.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Kind, other.Kind), cmp.Compare(k.VHost, other.VHost), cmp.Compare(k.Name, other.Name))
}

// Process is one execution of a node. The zero value means no process.
type Process struct {
	Node  string // ServerID
	Epoch uint64
}

// Assignment gives a process the right to run a worker.
type Assignment struct {
	Process    Process
	Generation uint64
}

// Record is the state of one worker. Its slices are replaced, never modified, so readers may keep them.
type Record struct {
	Key        Key
	Owner      Assignment   // current assignment; its Process is zero if no node can run the worker
	Stopping   []Assignment // earlier owners that may still be running the worker
	Revision   uint64       // revision of the worker's runtime parameter that the owner must run (see topology.Link)
	Removed    bool         // whether the worker's definition is gone; if so, the record is deleted once Stopping is empty
	Checkpoint []byte

	// These fields identify the last save or reset of the checkpoint. A Save with a lower (generation, sequence) pair is refused.
	savedGeneration, savedSequence uint64
}

// heldBy reports whether the worker is still defined, and the assignment is its current one or an earlier one not yet released.
func (r *Record) heldBy(a Assignment) bool {
	return !r.Removed && (r.Owner == a || slices.Contains(r.Stopping, a))
}

// State is the state machine. It is not safe for concurrent use.
type State struct {
	records    map[Key]Record
	generation uint64 // the last assignment's generation
}

// New returns a state without workers.
func New() *State { return &State{records: make(map[Key]Record)} }

// SkipGeneration passes the last generation through skip, which must not lower it. A process may still hold an assignment of an abandoned
// history.
func (s *State) SkipGeneration(skip func(uint64) uint64) { s.generation = skip(s.generation) }

// Len returns the number of records.
func (s *State) Len() int { return len(s.records) }

// Record returns the record of a worker.
func (s *State) Record(key Key) (Record, bool) {
	r, ok := s.records[key]
	return r, ok
}

// Records yields all records, in no particular order.
func (s *State) Records() iter.Seq[Record] { return maps.Values(s.records) }

func (s *State) sorted() []Record {
	return slices.SortedFunc(s.Records(), func(a, b Record) int { return a.Key.Compare(b.Key) })
}

// Action is the operation of a Command.
type Action uint8

// The actions of a Command. The values are persisted and must not change.
const (
	// Assign assigns a worker to Command.Process. Command.Generation must be the current owner's generation, or 0 for a new worker. Raising
	// the Revision resets the checkpoint, unless KeepCheckpoint is set.
	Assign Action = iota + 1
	// Remove deletes a worker and its checkpoint. Command.Generation must be the current owner's generation.
	Remove
	// Restart reassigns a worker to its current owner, with a new generation.
	Restart
	// Release records that an earlier owner has stopped running the worker.
	Release
	// Save replaces the checkpoint. Within one assignment, saves are ordered by Command.Sequence.
	Save
	// Finish deletes the worker's runtime parameter if that parameter is still at Command.Revision.
	Finish
	// Mirror stores a standby's copy of a checkpoint, or deletes the worker if Command.Checkpoint is empty. Command.Revision must be 0, or
	// at most the revision of the parameter that has the worker's name. It needs cluster level 5.
	Mirror
)

// Command is one change to the State. The Action determines which other fields are used.
type Command struct {
	Action Action
	Key    Key
	Assignment
	Revision       uint64
	KeepCheckpoint bool
	Sequence       uint64
	Checkpoint     []byte
	Parameter      string
}

// Result is the outcome of a batch of commands.
type Result struct {
	Accepted   []bool            // whether each command was accepted; a refused command changes nothing
	Reassigned bool              // whether any owner or Stopping list changed
	Changes    []topology.Change // definition changes caused by Finish commands
}

// Apply applies a batch of commands in order.
func (s *State) Apply(definitions *topology.Topology, batch []Command) Result {
	result := Result{Accepted: make([]bool, len(batch))}
	for i := range batch {
		c := &batch[i]
		r, known := s.records[c.Key]
		var ok bool
		switch {
		case c.Action == Assign:
			ok = s.assign(&r, c)
		case c.Action == Mirror:
			ok = s.mirror(definitions, &r, c)
		case !known:
		case c.Action == Finish:
			changes := finish(definitions, &r, c)
			result.Changes, ok = append(result.Changes, changes...), len(changes) > 0
		default:
			ok = s.update(&r, c)
		}
		result.Accepted[i] = ok
		if !ok {
			continue
		}
		result.Reassigned = result.Reassigned || c.Action != Save
		if r.Removed && len(r.Stopping) == 0 {
			delete(s.records, c.Key)
		} else {
			s.records[c.Key] = r
		}
	}
	return result
}

func (s *State) assign(r *Record, c *Command) bool {
	if c.Generation != r.Owner.Generation || c.Revision < r.Revision {
		return false
	}
	s.replaceOwner(r, c.Process)
	if r.Removed || (c.Revision != r.Revision && !c.KeepCheckpoint) {
		r.Checkpoint, r.savedGeneration, r.savedSequence = nil, r.Owner.Generation, 0
	}
	r.Key, r.Revision, r.Removed = c.Key, c.Revision, false
	return true
}

func (s *State) replaceOwner(r *Record, p Process) {
	if r.Owner.Process != (Process{}) {
		r.Stopping = append(slices.Clip(r.Stopping), r.Owner)
	}
	s.generation++
	r.Owner = Assignment{p, s.generation}
}

func (s *State) update(r *Record, c *Command) bool {
	switch c.Action {
	case Remove:
		if r.Removed || c.Generation != r.Owner.Generation {
			return false
		}
		s.replaceOwner(r, Process{})
		r.Removed, r.Revision, r.Checkpoint = true, 0, nil
	case Restart:
		if r.Removed {
			return false
		}
		s.replaceOwner(r, r.Owner.Process)
	case Release:
		i := slices.Index(r.Stopping, c.Assignment)
		if i < 0 {
			return false
		}
		r.Stopping = slices.Concat(r.Stopping[:i], r.Stopping[i+1:])
	case Save:
		outdated := cmp.Or(cmp.Compare(c.Generation, r.savedGeneration), cmp.Compare(c.Sequence, r.savedSequence)) < 0
		if outdated || !r.heldBy(c.Assignment) || len(c.Checkpoint) > MaxCheckpointBytes {
			return false
		}
		r.Checkpoint, r.savedGeneration, r.savedSequence = c.Checkpoint, c.Generation, c.Sequence
	default:
		return false
	}
	return true
}

// finish applies a Finish command. It returns no changes if the command is rejected.
func finish(definitions *topology.Topology, r *Record, c *Command) []topology.Change {
	component := c.Key.Kind.Component()
	if link, ok := definitions.Link(c.Key.VHost, component, c.Parameter); !ok || link.Revision != c.Revision || !r.heldBy(c.Assignment) {
		return nil
	}
	cleared, err := definitions.Apply(topology.ClearParameter{VHost: c.Key.VHost, Component: component, Name: c.Parameter})
	if err != nil {
		panic("workerstate: cannot clear an existing parameter: " + err.Error())
	}
	return cleared.Changes
}
