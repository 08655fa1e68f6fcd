package policy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/internal/broker/setting"
)

// Set holds the compiled policies or operator policies of one vhost. The zero Set is empty.
type Set struct {
	ranked [][]compiled // in immutable, nonempty chunks, so that Replace shares all but those that it changes
}

const maxChunk = 64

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
	return Set{slices.Collect(slices.Chunk(compileRanked(cluster, policies), maxChunk))}
}

func compileRanked(cluster uint64, policies []*Policy) []compiled {
	ranked := make([]compiled, 0, len(policies))
	for _, p := range policies {
		if re, err := compileAt(cluster, p.Pattern); err == nil {
			ranked = append(ranked, compiled{p, re, literalPrefix(p.Pattern), p.kinds()})
		}
	}
	slices.SortFunc(ranked, func(a, b compiled) int { return byRank(a.policy, b.policy) })
	return ranked
}

// Replace returns a copy of s with now in place of old, and compiles only now. Either may be nil. s must have been built at this cluster level.
func (s Set) Replace(cluster uint64, old, now *Policy) Set {
	s.ranked = append(make([][]compiled, 0, len(s.ranked)+1), s.ranked...)
	if old != nil {
		s.remove(old)
	}
	if now != nil {
		for _, c := range compileRanked(cluster, []*Policy{now}) {
			s.insert(c)
		}
	}
	return s
}

func (s *Set) remove(p *Policy) {
	for i, chunk := range s.ranked {
		if at := slices.IndexFunc(chunk, func(c compiled) bool { return c.policy == p }); at >= 0 {
			s.setChunk(i, slices.Concat(chunk[:at], chunk[at+1:]))
			return
		}
	}
}

func (s *Set) insert(added compiled) {
	if len(s.ranked) == 0 {
		s.ranked = append(s.ranked, []compiled{added})
		return
	}
	compare := func(c compiled, p *Policy) int { return byRank(c.policy, p) }
	allButLast := s.ranked[:len(s.ranked)-1]
	i, _ := slices.BinarySearchFunc(allButLast, added.policy, func(chunk []compiled, p *Policy) int { return compare(chunk[len(chunk)-1], p) })
	chunk := s.ranked[i]
	at, _ := slices.BinarySearchFunc(chunk, added.policy, compare)
	s.setChunk(i, slices.Concat(chunk[:at], []compiled{added}, chunk[at:]))
}

// setChunk replaces a chunk. It drops an empty one, and splits one that is too long.
func (s *Set) setChunk(i int, chunk []compiled) {
	switch half := len(chunk) / 2; {
	case len(chunk) == 0:
		s.ranked = slices.Delete(s.ranked, i, i+1)
	case len(chunk) > maxChunk:
		s.ranked = slices.Replace(s.ranked, i, i+1, chunk[:half], chunk[half:])
	default:
		s.ranked[i] = chunk
	}
}

// all yields the policies from the highest rank to the lowest.
func (s Set) all(yield func(*compiled) bool) {
	for _, chunk := range s.ranked {
		for i := range chunk {
			if !yield(&chunk[i]) {
				return
			}
		}
	}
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
// If the winner inherits, the result is a copy of it with the inherited keys.
func (s Set) Match(k Kind, name string) *Policy { return new(Merger).Match(s, k, name) }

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

// MatchAll returns every policy that matches a queue or exchange. The first is the result of Match, so it has any inherited keys.
func (s Set) MatchAll(k Kind, name string) (list []*Policy) {
	for c := range s.all {
		if c.matches(k, name) {
			list = append(list, c.policy)
		}
	}
	if len(list) > 0 {
		list[0] = new(Merger).Merge(list)
	}
	return list
}
