package topology

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/internal/broker/setting"
)

// Below level 4, the arguments of policy.Controls are stored and ignored, like any unknown argument. They stay ignored after an upgrade,
// because slower deliveries can make messages expire or overflow. A policy applies to such a queue as to any other.

// ControlArguments lists the queue arguments of policy.Controls.
func ControlArguments() (names []string) {
	return setting.Names(setting.Controls)
}

// IgnoredControls lists the control arguments in declared that have no effect on q, because q was declared below level 4.
func (q *Queue) IgnoredControls(declared Arguments) []string {
	if q.sinceLevel4 || len(declared) == 0 {
		return nil
	}
	return slices.DeleteFunc(ControlArguments(), func(name string) bool { return declared[name] == nil })
}

// EffectiveArguments returns q's arguments without its ignored controls. The result must not be changed.
func (q *Queue) EffectiveArguments() Arguments {
	ignored := q.IgnoredControls(q.Arguments)
	if len(ignored) == 0 {
		return q.Arguments
	}
	args := maps.Clone(q.Arguments)
	for _, name := range ignored {
		delete(args, name)
	}
	return args
}

// setsControl reports whether a revision gives a control argument a new value. That enables the controls of a queue from below level 4.
func setsControl(old, now Arguments) bool {
	return slices.ContainsFunc(ControlArguments(), func(name string) bool { return now[name] != nil && !SameValue(old[name], now[name]) })
}
