package setting

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// Source is the origin of a value.
type Source string

// The sources.
const (
	FromArgument       Source = "argument"
	FromPolicy         Source = "policy"
	FromOperatorPolicy Source = "operator policy"
	FromDefault        Source = "default"
)

// Result is the resolution of one setting. The zero value means that nothing sets it.
type Result struct {
	Value   any
	Source  Source
	Ignored string // why the value has no effect; "" if it has one
}

// Effective returns the value, or nil if it is ignored.
func (r Result) Effective() any {
	if r.Ignored != "" {
		return nil
	}
	return r.Value
}

// Inputs holds everything that decides a queue's settings.
type Inputs struct {
	Arguments      map[string]any
	User, Operator map[string]any // the definitions of the effective policies
	Type           Types
	Level          uint64                // the cluster level
	Predates       [level.Known + 1]bool // by level: the queue was declared below it, so its Dormant arguments are ignored
	Transient      bool
	Private        bool // the queue is exclusive, or belongs to a federation link
	NoDefaults     bool // a standby has set the queue aside, so it must keep every message
}

// Of returns the inputs of a replicated queue that was declared at the newest level.
func Of(args, user, operator map[string]any) Inputs {
	return Inputs{Arguments: args, User: user, Operator: operator, Type: TypeOf(args), Level: level.Known}
}

// Resolve returns a setting's value and source, and the reason if the value has no effect.
func (in *Inputs) Resolve(s *Setting) Result {
	r := in.Select(s)
	if r.Source != "" && r.Ignored == "" {
		r.Ignored = in.unmet(s, r.Value)
	}
	return r
}

// DefaultMatters reports whether the queue depends on the Default of a setting that nothing sets.
func (in *Inputs) DefaultMatters(s *Setting) bool {
	return s.Queues&in.Type != 0 && in.unmet(s, s.Default) == "" && slices.ContainsFunc(s.Refines, func(refined *Setting) bool {
		v := in.value(refined)
		return v != nil && v != false
	})
}

// Select is the part of Resolve that does not depend on other settings: it leaves out Setting.Needs.
func (in *Inputs) Select(s *Setting) Result {
	var r Result
	if arg, user, operator := in.written(s); arg != nil || user != nil || operator != nil {
		r = in.combine(s, s.read(arg, FromArgument), s.read(user, FromPolicy), s.read(operator, FromOperatorPolicy))
		r.Ignored = cmp.Or(in.inapplicable(s, r.Value), r.Ignored)
	}
	if s.QuorumDefault != nil && in.Type == Quorum && !in.NoDefaults && r.Effective() == nil {
		return Result{Value: s.QuorumDefault, Source: FromDefault}
	}
	return r
}

// written returns the values that the argument and the two policies give a setting. A missing or void value is nil.
func (in *Inputs) written(s *Setting) (arg, user, operator any) {
	if s.Allowed(InArgument) {
		arg = in.Arguments[s.argument]
	}
	return arg, s.InDefinition(in.User), s.InDefinition(in.Operator)
}

// InDefinition returns the setting's value in a policy's definition, or nil. The key without "x-" takes precedence.
func (s *Setting) InDefinition(definition map[string]any) any {
	if definition == nil || !s.Allowed(InPolicy) {
		return nil
	}
	if v := definition[s.Key]; v != nil || !s.Policy.Prefixed {
		return v
	}
	return definition[s.argument]
}

func (s *Setting) read(v any, from Source) Result {
	if v == nil {
		return Result{}
	}
	return Result{Value: s.Values.normal(v), Source: from}
}

// combine applies the rules of precedence. An excluded argument is the result only if no policy has a value.
func (in *Inputs) combine(s *Setting, arg, user, operator Result) Result {
	if arg.Source != "" {
		arg.Ignored = in.excluded(s, arg.Value)
	}
	if user.Source == "" && operator.Source == "" {
		return arg
	}
	if arg.Ignored != "" {
		arg = Result{}
	}
	rule := s.Precedence
	if s.PolicyWinsOn&in.Type != 0 {
		rule = Overrides
	}
	if rule == Capped {
		return s.choose(Lowest, s.choose(Overrides, arg, user), operator)
	}
	return s.choose(rule, arg, s.choose(s.Merge, user, operator))
}

// excluded returns why an argument cannot compete with policies, or "". Below its level, an argument is stored with any value. Policies
// need no such check, because the state machine refuses their keys below that level.
func (in *Inputs) excluded(s *Setting, v any) string {
	switch {
	case s.Level == 0: // a negative retry delay still wins as the lowest, and turns the delay off
		return ""
	case s.Argument.Dormant && !in.Reads(s):
		return s.dormant
	case !s.Values.Valid(v):
		return s.invalid
	case !in.Reads(s):
		return s.belowLevel
	case s == DeduplicationScope && in.Level < s.LevelOf(v):
		return "its value needs cluster level 7; finish upgrading all nodes"
	}
	return ""
}

// Reads reports whether the queue has the level that a setting's argument needs.
func (in *Inputs) Reads(s *Setting) bool {
	if s.Argument.Dormant {
		return !in.Predates[s.Level]
	}
	return in.Level >= s.Level || s.Argument.NodeLocal
}

// inapplicable returns why the value that has won has no effect on this queue, or "".
func (in *Inputs) inapplicable(s *Setting, v any) string {
	switch {
	case s.Unused != "":
		return s.Unused
	case s.Queues&in.Type == 0:
		return s.otherType
	case s.Level == 0 && !s.Values.readable(v):
		return s.invalid
	}
	return ""
}
