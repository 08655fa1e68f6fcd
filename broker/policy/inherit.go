package policy

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xslices"
)

// maxMerged limits the memory of a Merger.
const maxMerged = 1024

// Inherits reports whether p adds its keys to those of the policy that it would displace. p may be nil.
func (p *Policy) Inherits() bool { return definition(p)[setting.InheritKey] == true }

// Chain returns the stored policies that an effective policy consists of, from the highest rank to the lowest. p may be nil.
func (p *Policy) Chain() []*Policy {
	switch {
	case p == nil:
		return nil
	case p.chain == nil:
		return []*Policy{p}
	}
	return slices.Clip(p.chain)
}

// Includes reports whether the chain of p has the named policy. p may be nil.
func (p *Policy) Includes(name string) bool {
	return slices.ContainsFunc(p.Chain(), func(part *Policy) bool { return part.Name == name })
}

// Blocker returns the policy of p's chain that keeps another matching policy from applying, or nil. p may be nil.
func (p *Policy) Blocker(other *Policy) *Policy {
	return xslices.Find(p.Chain(), func(part *Policy) bool { return !part.Inherits() && part.Outranks(other) })
}

// Origin returns the name of the policy from which p has a key in either spelling, or "". p may be nil.
func (p *Policy) Origin(key string) string {
	for _, part := range p.Chain() {
		if sets(part.Definition, key) {
			return part.Name
		}
	}
	return ""
}

// Conflict describes keys that one policy could not have together, but that p has from several. It returns "" if there are none.
func (p *Policy) Conflict() string { return cmp.Or(checkRetry(p.Definition), checkJobs(p.Definition)) }

// sets reports whether a definition overrides an inherited key. The federation keys exclude each other, so each overrides all of them.
func sets(definition map[string]any, key string) bool {
	for own := range definition {
		if strings.TrimPrefix(own, "x-") == strings.TrimPrefix(key, "x-") || (federates(own) && federates(key)) {
			return true
		}
	}
	return false
}

func federates(key string) bool { return strings.HasPrefix(key, "federation-upstream") }

// Merger computes effective policies, and lets the objects with the same chain share one. The zero value is ready to use. A Merger is not
// safe for concurrent use.
type Merger struct{ known map[chainKey]*Policy }

type chainKey struct {
	first *Policy
	names string
}

// Match is like Set.Match.
func (m *Merger) Match(s Set, k Kind, name string) *Policy {
	chain := make([]*Policy, 0, 4)
	for c := range s.all {
		if c.matches(k, name) {
			if chain = append(chain, c.policy); !c.policy.Inherits() {
				break
			}
		}
	}
	return m.Merge(chain)
}

// Merge returns the effective policy of an object that the given stored policies match, or nil. It sorts them by rank.
func (m *Merger) Merge(chain []*Policy) *Policy {
	slices.SortFunc(chain, byRank)
	if last := slices.IndexFunc(chain, func(p *Policy) bool { return !p.Inherits() }); last >= 0 {
		chain = chain[:last+1]
	}
	switch len(chain) {
	case 0:
		return nil
	case 1:
		return chain[0]
	}
	key := chainKey{chain[0], strings.Join(xslices.Map(chain, func(p *Policy) string { return p.Name }), "\n")}
	if known := m.known[key]; known != nil && slices.Equal(known.chain, chain) { // a policy may have changed under its name
		return known
	}
	merged := *chain[0]
	merged.chain, merged.Definition = append([]*Policy(nil), chain...), make(map[string]any)
	for _, part := range slices.Backward(chain) {
		maps.DeleteFunc(merged.Definition, func(key string, _ any) bool { return sets(part.Definition, key) })
		maps.Copy(merged.Definition, part.Definition)
	}
	if m.known == nil || len(m.known) == maxMerged {
		m.known = make(map[chainKey]*Policy)
	}
	m.known[key] = &merged
	return &merged
}
