package level1

// A node tries to match at the given offset, and passes the end offset to a callback that matches the rest of the expression. If the
// callback returns false, the node backtracks to its next alternative. The result reports whether any alternative succeeded.
type node func(m *matcher, at int, then func(end int) bool) bool

// matcher holds the state of one bytewise match.
type matcher struct {
	s        string
	captures []span
	steps    int
}

type span struct {
	from, to int
	set      bool
}

// spent counts a step and reports whether the step limit is exceeded.
func (m *matcher) spent() bool {
	m.steps++
	return m.steps > maxSteps
}

func empty(_ *matcher, at int, then func(int) bool) bool { return then(at) }

func one(in func(byte) bool) node {
	return func(m *matcher, at int, then func(int) bool) bool {
		return !m.spent() && at < len(m.s) && in(m.s[at]) && then(at+1)
	}
}

func sequence(a, b node) node {
	return func(m *matcher, at int, then func(int) bool) bool {
		return a(m, at, func(end int) bool { return b(m, end, then) })
	}
}

func either(a, b node) node {
	return func(m *matcher, at int, then func(int) bool) bool {
		return a(m, at, then) || !m.spent() && b(m, at, then)
	}
}

// assert is a zero-width match at positions where ok is true.
func assert(ok func(s string, at int) bool) node {
	return func(m *matcher, at int, then func(int) bool) bool {
		return !m.spent() && ok(m.s, at) && then(at)
	}
}

// repeat matches n repeatedly, with a count in [least, most]. A negative maximum means no limit. It stops after an empty iteration to avoid
// an infinite loop.
func repeat(n node, least, most int, lazy bool) node {
	var round func(m *matcher, at, done int, then func(int) bool) bool
	round = func(m *matcher, at, done int, then func(int) bool) bool {
		if m.spent() {
			return false
		}
		again := func() bool {
			return (most < 0 || done < most) && n(m, at, func(end int) bool {
				return (end > at || done < least) && round(m, end, done+1, then)
			})
		}
		if done < least {
			return again()
		}
		if lazy {
			return then(at) || again()
		}
		return again() || then(at)
	}
	return func(m *matcher, at int, then func(int) bool) bool { return round(m, at, 0, then) }
}

func capture(n node, group int) node {
	return func(m *matcher, at int, then func(int) bool) bool {
		return n(m, at, func(end int) bool {
			before := m.captures[group]
			m.captures[group] = span{at, end, true}
			if then(end) {
				return true
			}
			m.captures[group] = before
			return false
		})
	}
}

func backreference(group int) node {
	return func(m *matcher, at int, then func(int) bool) bool {
		if m.spent() || group >= len(m.captures) || !m.captures[group].set {
			return false
		}
		text := m.s[m.captures[group].from:m.captures[group].to]
		return len(m.s)-at >= len(text) && m.s[at:at+len(text)] == text && then(at+len(text))
	}
}

// atomic uses only the first match of n, without backtracking.
func atomic(n node) node {
	return func(m *matcher, at int, then func(int) bool) bool {
		to := -1
		n(m, at, func(end int) bool { to = end; return true })
		return to >= 0 && then(to)
	}
}

func ahead(n node, want bool) node {
	return func(m *matcher, at int, then func(int) bool) bool {
		found := n(m, at, func(int) bool { return true })
		return m.steps <= maxSteps && found == want && then(at)
	}
}

// behind implements lookbehind by trying every start offset. This is cheap because names are short.
func behind(n node, want bool) node {
	return func(m *matcher, at int, then func(int) bool) bool {
		found := false
		for from := at; from >= 0 && !found && !m.spent(); from-- {
			found = n(m, from, func(end int) bool { return end == at })
		}
		return m.steps <= maxSteps && found == want && then(at)
	}
}
