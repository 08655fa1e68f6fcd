package policy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/internal/setting"
)

// Set holds the compiled policies or operator policies of one vhost. The zero Set is empty.
type Set struct{ ranked []compiled }

type compiled struct {
	policy  *Policy
	pattern *pattern.Pattern
	prefix  string // see literalPrefix
	kinds   uint8  // bit k is set if the policy applies to Kind k
}

func (c *compiled) matches(k Kind, name string) bool {
	return c.kinds&(1<<k) != 0 && strings.HasPrefix(name, c.prefix) && c.pattern.Match(name)
}

func (p *Policy) kinds() (bits uint8) {
	for k := range Exchange + 1 {
		if p.appliesTo(k) {
			bits |= 1 << k
		}
	}
	return bits
}

// NewSet builds a Set from policies in any order. An invalid pattern matches nothing. Use Check to reject invalid patterns.
func NewSet(policies []*Policy) Set { return NewSetAt(level.Known, policies) }

// NewSetAt is like NewSet, but uses the pattern rules of the given cluster level.
func NewSetAt(cluster uint64, policies []*Policy) Set {
	s := Set{ranked: make([]compiled, 0, len(policies))}
	for _, p := range policies {
		if re, err := compileAt(cluster, p.Pattern); err == nil {
			s.ranked = append(s.ranked, compiled{p, re, literalPrefix(p.Pattern), p.kinds()})
		}
	}
	slices.SortFunc(s.ranked, func(a, b compiled) int { return byRank(a.policy, b.policy) })
	return s
}

// Replace returns a copy of s with now in place of old, and compiles only now. Either may be nil. s must have been built at this cluster level.
func (s Set) Replace(cluster uint64, old, now *Policy) Set {
	ranked := slices.DeleteFunc(append(make([]compiled, 0, len(s.ranked)+1), s.ranked...), func(c compiled) bool { return c.policy == old })
	if now == nil {
		return Set{ranked}
	}
	at, _ := slices.BinarySearchFunc(ranked, now, func(c compiled, p *Policy) int { return byRank(c.policy, p) })
	return Set{slices.Insert(ranked, at, NewSetAt(cluster, []*Policy{now}).ranked...)}
}

func byRank(a, b *Policy) int {
	return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Name, b.Name))
}

// Outranks reports whether p wins if both policies match a queue or exchange.
func (p *Policy) Outranks(other *Policy) bool { return byRank(p, other) < 0 }

func compileAt(cluster uint64, expression string) (*pattern.Pattern, error) {
	if cluster < level.Second {
		return pattern.CompileLevel1(expression)
	}
	return pattern.Compile(expression)
}

// Match returns the effective policy for a queue or exchange, or nil. The highest priority wins. On a tie, the name that sorts first wins.
func (s Set) Match(k Kind, name string) *Policy {
	for i := range s.ranked {
		if c := &s.ranked[i]; c.matches(k, name) {
			return c.policy
		}
	}
	return nil
}

// Match compiles the policies and returns the effective one for a queue or exchange, or nil. Use a Set for repeated lookups.
func Match(policies []*Policy, k Kind, name string) *Policy { return NewSet(policies).Match(k, name) }

// appliesTo reports whether p applies to resources of kind k. As in RabbitMQ, a policy applies to a queue type only if that
// type supports all of the policy's keys.
func (p *Policy) appliesTo(k Kind) bool {
	if !p.ApplyTo.Selects(k) {
		return false
	}
	for name := range p.Definition {
		if !p.allows(name, k) {
			return false
		}
	}
	return true
}

// kindApplyTo maps each queue type to the apply-to value that selects only that type.
var kindApplyTo = map[Kind]ApplyTo{ClassicQueue: ClassicQueues, QuorumQueue: QuorumQueues, Stream: Streams}

// KindOf is the kind of a queue with these arguments.
func KindOf(args map[string]any) Kind {
	switch setting.TypeOf(args) {
	case setting.Quorum:
		return QuorumQueue
	case setting.Stream:
		return Stream
	default:
		return ClassicQueue
	}
}

// MatchAll returns every policy that matches a queue or exchange. The first is the result of Match, and overrides the others.
func (s Set) MatchAll(k Kind, name string) (list []*Policy) {
	for _, c := range s.ranked {
		if c.matches(k, name) {
			list = append(list, c.policy)
		}
	}
	return list
}
