package policy

// MatchAll returns every policy that matches a queue or exchange. The first is the result of Match, and overrides the others.
func (s Set) MatchAll(k Kind, name string) (list []*Policy) {
	for _, c := range s.ranked {
		if c.policy.appliesTo(k) && c.pattern.Match(name) {
			list = append(list, c.policy)
		}
	}
	return list
}
