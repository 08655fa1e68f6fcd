// Package setting describes each queue argument and policy key once, and resolves its value for a queue. Validation, redeclaration,
// warnings, the HTTP API and docs/reference/queue-settings.md all derive from the descriptors.
//
// To add a setting:
//
//  1. Describe it in settings.go, with the unreleased level. The zero values of Argument and Policy suit a new setting.
//  2. If the queue's group needs it, add a field to queue.Settings, and fill it in apply.go.
//  3. Run go test ./internal/broker/setting -docs.
//
// The meta group's state machine validates and resolves with the descriptors. The package is therefore pure, and a released setting keeps
// its values, rules and error texts.
package setting

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xslices"
)

// Setting describes one setting. It is immutable.
type Setting struct {
	Key         string // the policy key; the argument has the prefix "x-"
	Description string
	Values      Values
	In          Places
	Queues      Types  // the queue types on which it has an effect
	Level       uint64 // the cluster level that it needs; 0 if every release has it
	Needs       Condition
	Unused      string // why Warren stores the setting and never acts on it
	Auxiliary   bool   // it configures something other than the queue, such as a federation link

	Precedence    Rule  // between the argument and the merged policies
	PolicyWinsOn  Types // the queue types that are exceptions to Precedence
	Merge         Rule  // between the policy and the operator policy
	QuorumDefault any
	Default       any        // the value that applies if nothing sets it; only an explanation reads it
	Refines       []*Setting // an explanation lists Default if one of these settings is in effect

	Removes Removal
	Limit   func(*queue.Settings) *queue.Limit // its field, if it is a limit that removes messages

	Argument Argument
	Policy   Policy

	// These texts are built once, so that resolving allocates nothing.
	argument, invalid, dormant, belowLevel, otherType string
}

// Argument holds the ways in which a queue argument differs from the usual one.
type Argument struct {
	Check Checker
	Fault string // RabbitMQ's error atom for a number above the maximum, or for invalid text

	Fixed        bool // a redeclaration never updates it
	Dormant      bool // it stays ignored on a queue declared below its level, instead of taking effect with the upgrade
	NodeLocal    bool // only the client's node reads it, so it works at every level, and a redeclaration does not compare it
	RefusesText  bool // a number sent as text is refused instead of converted (compatibility rows E2 and E12)
	NotInHeaders bool // a STOMP header of this name is not necessarily the argument
}

// Checker is the code that validates an argument.
type Checker uint8

// The checkers.
const (
	ByNode            Checker = iota // the client's node, before it proposes the declaration
	AsRabbitMQ                       // the state machine, in ValidationOrder and with RabbitMQ's texts
	WithGroups                       // the state machine, from level 3
	WithDeduplication                // the state machine, from level 3, if deduplication is on
	Unchecked
)

// Policy holds the ways in which a policy key differs from the usual one.
type Policy struct {
	Values   Values // the default is the setting's Values
	Noun     string // completes the error "... is not a valid "; the default names the key and its values
	Prefixed bool   // the key may also be spelled like the argument

	// SkippedBy holds the queue types that ignore a whole policy with this key, as in RabbitMQ. Leave it empty for a new key, or adding that
	// key to a policy would, for example, remove the retention of the streams that match it.
	SkippedBy Types
}

// Places is a set of places in which a setting can be written.
type Places uint8

// The places.
const (
	InArgument Places = 1 << iota
	InPolicy
	InOperatorPolicy

	inPolicies = InPolicy | InOperatorPolicy
	anywhere   = InArgument | inPolicies
)

// Types is a set of queue types.
type Types uint8

// The queue types.
const (
	Classic Types = 1 << iota
	Quorum
	Stream

	queues   = Classic | Quorum
	allTypes = queues | Stream
)

// TypeOf returns the type of a queue with these arguments.
func TypeOf(args map[string]any) Types {
	switch args[QueueType.argument] {
	case "quorum":
		return Quorum
	case "stream":
		return Stream
	}
	return Classic
}

// String names the types in the plural.
func (t Types) String() string {
	return [...]string{
		0: "exchanges", Classic: "classic queues", Quorum: "quorum queues", Stream: "streams", queues: "classic and quorum queues",
		Classic | Stream: "classic queues and streams", Quorum | Stream: "quorum queues and streams", allTypes: "all queue types",
	}[t]
}

// Removal names the messages that a setting can remove. It is empty for most settings.
type Removal string

// The kinds of removal.
const (
	Waiting    Removal = "waiting messages"
	Requeued   Removal = "requeued messages"
	Duplicates Removal = "duplicates"
	Unroutable Removal = "unroutable dead-lettered messages"
)

// Name returns the name of the setting's queue argument.
func (s *Setting) Name() string { return s.argument }

// Allowed reports whether the setting can be written in any of the places.
func (s *Setting) Allowed(p Places) bool { return s.In&p != 0 }

// Only define writes these, while the package's variables are initialized.
var (
	all   []*Setting
	byKey = make(map[string]*Setting)
)

func define(s Setting) *Setting {
	s.argument = "x-" + s.Key
	s.invalid = "the value is not " + s.Values.Text
	s.otherType = "it applies only to " + s.Queues.String()
	s.dormant = fmt.Sprintf("the queue was declared below cluster level %d; use a policy instead", s.Level)
	s.belowLevel = fmt.Sprintf("it needs cluster level %d; finish upgrading all nodes", s.Level)
	if s.Policy.Values.Type == Any {
		s.Policy.Values = s.Values
	}
	s.Policy.Noun = cmp.Or(s.Policy.Noun, s.Key+" value. Must be "+s.Policy.Values.Text)
	all, byKey[s.Key] = append(all, &s), &s
	return &s
}

// All returns the settings in the order of their definitions. The result must not be changed.
func All() []*Setting { return all }

// Arguments returns the settings that are queue arguments and satisfy keep, in the order of All.
func Arguments(keep func(*Setting) bool) []*Setting {
	return slices.DeleteFunc(slices.Clone(all), func(s *Setting) bool { return !s.Allowed(InArgument) || !keep(s) })
}

// Names returns the names of the settings' arguments.
func Names(list []*Setting) []string {
	return xslices.Map(list, func(s *Setting) string { return s.argument })
}

// Named returns the setting with this name, with or without "x-", or nil.
func Named(name string) *Setting { return byKey[strings.TrimPrefix(name, "x-")] }

// OfArgument returns the setting that a queue argument sets, or nil.
func OfArgument(name string) *Setting {
	if s := Named(name); s != nil && s.Allowed(InArgument) && name == s.argument {
		return s
	}
	return nil
}

// OfPolicyKey returns the setting that a policy key sets, or nil.
func OfPolicyKey(name string) *Setting {
	if s := Named(name); s != nil && s.Allowed(InPolicy) && (name == s.Key || s.Policy.Prefixed) {
		return s
	}
	return nil
}
