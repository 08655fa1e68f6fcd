package topology

import (
	"maps"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/broker/setting"
)

// fixedArguments cannot change after a queue is declared. The other known arguments can.
var fixedArguments = setting.Names(setting.Arguments(func(s *setting.Setting) bool { return s.Argument.Fixed }))

// revisable reports whether a redeclaration may update an argument at the given level.
func revisable(s *setting.Setting, old, declared *Queue, at uint64) bool {
	switch {
	case !s.Allowed(setting.InArgument) || s.Argument.Fixed:
		return false
	case s.Argument.Check == setting.WithDeduplication:
		return old.sinceLevel3
	case s == setting.GroupKey && declared.Arguments[s.Name()] != nil && checkGroupKey(declared, at) != nil:
		return false // an invalid value is never stored, and fails the equivalence check as a mismatch instead
	}
	return at >= s.Level
}

// Revise returns a copy of the old queue, updated with the declared arguments. A declared value replaces the existing value, and a void
// value removes the argument. Omitted arguments are kept. If nothing changes, Revise returns the old queue itself. A change to an immutable
// property fails as in CheckQueueEquivalent.
func Revise(old, declared *Queue) (*Queue, error) { return revise(old, declared, level.Known) }

func revise(old, declared *Queue, at uint64) (*Queue, error) {
	now, same := *old, *declared // both get the updated arguments, so comparing them checks only the immutable properties; "now" is the result
	now.Arguments, same.Arguments = make(Arguments), make(Arguments)
	maps.Copy(now.Arguments, old.Arguments)
	maps.Copy(same.Arguments, declared.Arguments)
	for _, s := range setting.All() {
		if !revisable(s, old, declared, at) {
			continue
		}
		name := s.Name()
		value, named := declared.Arguments[name]
		if named && value == nil {
			delete(now.Arguments, name)
		} else if was, had := now.Arguments[name]; named && !(had && SameValue(was, value)) {
			now.Arguments[name] = value
		}
		delete(same.Arguments, name)
		if value, has := now.Arguments[name]; has {
			same.Arguments[name] = value
		}
	}
	if err := checkQueueEquivalent(&now, &same, at); err != nil {
		return nil, err
	}
	if sameJSON(old.Arguments, now.Arguments) {
		return old, nil
	}
	now.sinceLevel4 = old.sinceLevel4 || setsControl(old.Arguments, now.Arguments)
	if old.sinceLevel3 {
		if err := checkDeduplication(now.Arguments, false, queueNamed(now.VHost, now.Name), at); err != nil {
			return nil, err
		}
	}
	return &now, checkQueueArguments(&now, at)
}

func (t *Topology) reviseQueue(c ReviseQueue) (Result, error) {
	v, err := t.vhost(c.Queue.VHost)
	if err != nil {
		return Result{}, err
	}
	old := v.queues[c.Queue.Name]
	if old == nil {
		return Result{}, notFound(queueNamed(c.Queue.VHost, c.Queue.Name))
	}
	t.Complete(&c.Queue)
	now, err := revise(old, &c.Queue, t.level)
	if err != nil {
		return Result{}, err
	}
	if now == old {
		return Result{Queue: old}, nil
	}
	t.forget(old) // replace the Queue instead of modifying it, because readers may still hold it
	t.keep(v, now)
	t.revisions++
	return Result{Queue: now, Changes: []Change{{Kind: QueueChanged, VHost: v.name, Queue: now}}}, nil
}
