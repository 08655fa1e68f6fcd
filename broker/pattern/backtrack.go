package pattern

import "slices"

// backtracker holds the state of one match. Each method starts matching at the given offset and passes each possible end offset to the
// callback next. It tries the end offsets in PCRE's order of preference and stops when the callback returns true.
type backtracker struct {
	s        string
	captures []capture // nil if the expression has no backreferences
	steps    int
}

type capture struct {
	text string
	set  bool
}

func accept(int) bool { return true }

// searchBounded reports whether t matches anywhere in name within MaxSteps.
func (t *tree) searchBounded(name string) (matched, finished bool) {
	m := backtracker{s: name}
	if t.references {
		m.captures = make([]capture, t.groups+1)
	}
	for at := 0; at <= len(name) && !matched && m.steps <= MaxSteps; at++ {
		matched = m.match(t.root, at, accept)
	}
	finished = m.steps <= MaxSteps // a match past the step limit is unreliable: all submatches then fail, so a negative lookaround wrongly succeeds
	return matched && finished, finished
}

func (m *backtracker) match(n *node, at int, next func(end int) bool) bool {
	m.steps++
	if m.steps > MaxSteps {
		return false
	}
	switch n.op {
	case opByte:
		return m.accepts(n, at) && next(at+1)
	case opAnchor:
		return n.anchor.holds(m.s, at) && next(at)
	case opSequence:
		return m.sequence(n.sub, at, next)
	case opEither:
		return slices.ContainsFunc(n.sub, func(sub *node) bool { return m.match(sub, at, next) })
	case opRepeat:
		if n.sub[0].op == opByte {
			return m.repeatByte(n, at, next)
		}
		return m.repeat(n, 0, at, next)
	case opCapture:
		return m.capture(n, at, next)
	case opReference:
		return m.reference(n, at, next)
	default:
		return m.atomic(n, at, next)
	}
}

func (m *backtracker) accepts(n *node, at int) bool { return at < len(m.s) && n.set.has(m.s[at]) }

func (m *backtracker) sequence(list []*node, at int, next func(int) bool) bool {
	for ; len(list) > 0 && list[0].op == opByte; list, at = list[1:], at+1 {
		if !m.accepts(list[0], at) {
			return false
		}
	}
	if len(list) == 0 {
		return next(at)
	}
	return m.match(list[0], at, func(end int) bool { return m.sequence(list[1:], end, next) })
}

// repeatByte matches the repetition of a single-byte expression, such as [a-z]*, without recursion.
func (m *backtracker) repeatByte(n *node, at int, next func(int) bool) bool {
	most := 0
	for most != n.most && m.accepts(n.sub[0], at+most) {
		most++
	}
	for i := range most - n.least + 1 {
		count := most - i
		if n.lazy {
			count = n.least + i
		}
		m.steps++
		if m.steps > MaxSteps {
			return false
		}
		if next(at + count) {
			return true
		}
	}
	return false
}

func (m *backtracker) repeat(n *node, done, at int, next func(int) bool) bool {
	again := func() bool {
		return done != n.most && m.match(n.sub[0], at, func(end int) bool {
			if end == at && n.most == unbounded && done+1 >= n.least {
				return next(end) // an empty iteration ends the loop
			}
			return m.repeat(n, done+1, end, next)
		})
	}
	switch {
	case done < n.least:
		return again()
	case n.lazy:
		return next(at) || again()
	default:
		return again() || next(at)
	}
}

func (m *backtracker) capture(n *node, at int, next func(int) bool) bool {
	if m.captures == nil {
		return m.match(n.sub[0], at, next)
	}
	return m.match(n.sub[0], at, func(end int) bool {
		before := m.captures[n.group]
		m.captures[n.group] = capture{m.s[at:end], true}
		if next(end) {
			return true
		}
		m.captures[n.group] = before
		return false
	})
}

func (m *backtracker) reference(n *node, at int, next func(int) bool) bool {
	c := m.captures[n.group]
	if !c.set || len(c.text) > len(m.s)-at {
		return false
	}
	for i := range len(c.text) {
		if b := m.s[at+i]; b != c.text[i] && !(n.fold && otherCase(b) == c.text[i]) {
			return false
		}
	}
	return next(at + len(c.text))
}

// atomic matches an atomic group or a lookaround. Neither backtracks after its first match.
func (m *backtracker) atomic(n *node, at int, next func(int) bool) bool {
	before := slices.Clone(m.captures)
	m.steps += len(before) / 8 // the copy counts toward MaxSteps
	found, end := false, at
	switch n.op {
	case opAtomic:
		found = m.match(n.sub[0], at, func(e int) bool { end = e; return true })
	case opAhead:
		found = m.match(n.sub[0], at, accept)
	case opBehind:
		for length := n.least; !found && length <= at && (n.most == unbounded || length <= n.most); length++ {
			found = m.match(n.sub[0], at-length, func(e int) bool { return e == at })
		}
	}
	if found != n.negated && next(end) {
		return true
	}
	copy(m.captures, before)
	return false
}
