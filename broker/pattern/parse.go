package pattern

import (
	"strconv"
	"strings"
)

const (
	maxDepth  = 250
	maxRepeat = 65535
)

// flags holds inline options such as (?i), which apply until the end of the enclosing group.
type flags struct{ fold, dotAll, multiline, extended, ungreedy, duplicateNames, strictEscapes bool }

type parser struct {
	tree
	flags
	s       string
	at      int
	depth   int
	quoting bool // between \Q and \E
	names   map[string][]int
	pending []reference
}

// reference is a backreference. It may precede its group, so it is resolved after the whole expression is parsed.
type reference struct {
	node *node
	name string // "" if node.group is set
	at   int
}

func parse(expression string) (*tree, error) {
	p := parser{s: expression, names: make(map[string][]int)}
	var err error
	if p.root, err = p.alternatives(false); err != nil {
		return nil, err
	}
	if p.more() {
		return nil, p.fault("unmatched closing parenthesis")
	}
	for _, r := range p.pending {
		groups := p.names[r.name]
		p.at = r.at
		if len(groups) > 1 {
			return nil, p.unsupported("a reference to a name that several groups have")
		} else if len(groups) == 1 {
			r.node.group = groups[0]
		}
		if r.node.group < 1 || r.node.group > p.groups {
			return nil, p.fault("reference to non-existent subpattern")
		}
	}
	t := p.tree
	return &t, nil
}

func (p *parser) fault(text string) error { return &Error{Text: text, At: p.at} }

// unsupported returns the error for a construct that is valid in PCRE but not implemented here.
func (p *parser) unsupported(construct string) error {
	return p.fault(construct + " is not supported by Warren, rewrite the pattern without it")
}

func (p *parser) more() bool { return p.at < len(p.s) }

func (p *parser) sees(prefix string) bool { return strings.HasPrefix(p.s[p.at:], prefix) }

// take skips prefix if it comes next.
func (p *parser) take(prefix string) bool {
	ok := p.sees(prefix)
	if ok {
		p.at += len(prefix)
	}
	return ok
}

func (p *parser) next() byte {
	p.at++
	return p.s[p.at-1]
}

// takeRun consumes up to limit consecutive bytes that are in set.
func (p *parser) takeRun(set byteSet, limit int) string {
	from := p.at
	for p.more() && p.at-from < limit && set.has(p.s[p.at]) {
		p.at++
	}
	return p.s[from:p.at]
}

// takeQuoteMark skips a \Q or \E.
func (p *parser) takeQuoteMark() bool {
	switch {
	case p.take(`\E`):
		p.quoting = false
	case !p.quoting && p.take(`\Q`):
		p.quoting = true
	default:
		return false
	}
	return true
}

// skipIgnored skips \Q, \E and comments. In extended mode, it also skips white space.
func (p *parser) skipIgnored() error {
	for p.more() {
		switch {
		case p.takeQuoteMark():
		case p.quoting:
			return nil
		case p.take("(?#"):
			p.takeRun(spans(')', ')').not(), len(p.s))
			if !p.take(")") {
				return p.fault("missing ) after (?# comment")
			}
		case p.extended && space.has(p.s[p.at]):
			p.at++
		case p.extended && p.take("#"):
			p.takeRun(newline.not(), len(p.s))
		default:
			return nil
		}
	}
	return nil
}

// alternatives parses up to the end of a group. With resetGroups, as in (?|a|b), all alternatives use the same group numbers.
func (p *parser) alternatives(resetGroups bool) (*node, error) {
	p.depth++
	if p.depth > maxDepth {
		return nil, p.fault("parentheses are too deeply nested")
	}
	defer func() { p.depth-- }()
	either, first, last := wrap(opEither), p.groups, p.groups
	for more := true; more; more = p.take("|") {
		if resetGroups {
			p.groups = first
		}
		n, err := p.sequence()
		if err != nil {
			return nil, err
		}
		either.sub, last = append(either.sub, n), max(last, p.groups)
	}
	p.groups = last
	if len(either.sub) == 1 {
		return either.sub[0], nil
	}
	return either, nil
}

func (p *parser) sequence() (*node, error) {
	all := wrap(opSequence)
	for {
		if err := p.skipIgnored(); err != nil {
			return nil, err
		}
		if !p.more() || (!p.quoting && (p.sees("|") || p.sees(")"))) {
			return all, nil
		}
		n, err := p.atom()
		if err == nil && n != nil && n.op != opAnchor {
			n, err = p.quantified(n)
		}
		if err != nil {
			return nil, err
		}
		if n != nil {
			all.sub = append(all.sub, n)
		}
	}
}

// atom parses one element. It returns nil for an element that takes no part in matching, such as (?i).
func (p *parser) atom() (*node, error) {
	if p.quoting {
		return p.literal(p.next()), nil
	}
	from := p.at
	if _, _, found, err := p.quantifier(); found || err != nil {
		p.at = from
		return nil, p.fault("quantifier does not follow a repeatable item")
	}
	switch c := p.next(); {
	case c == '(':
		return p.group()
	case c == '[':
		return p.class()
	case c == '\\':
		return p.escape()
	case c == '.' && p.dotAll:
		return oneOf(byteSet{}.not()), nil
	case c == '.':
		return oneOf(newline.not()), nil
	case c == '^' && p.multiline:
		return p.anchor(lineStart), nil
	case c == '^':
		return p.anchor(textStart), nil
	case c == '$' && p.multiline:
		return p.anchor(lineEnd), nil
	case c == '$':
		return p.anchor(lastLineEnd), nil
	default:
		return p.literal(c), nil
	}
}

func (p *parser) anchor(a anchor) *node {
	p.lineEdges = p.lineEdges || a == lastLineEnd || a == lineStart || a == lineEnd
	p.wordEdges = p.wordEdges || a == wordEdge || a == notWordEdge
	return &node{op: opAnchor, anchor: a}
}

func (p *parser) literal(c byte) *node { return oneOf(p.span(c, c)) }

// span returns the set of bytes in [first, last]. Under (?i), it includes both uppercase and lowercase.
func (p *parser) span(first, last byte) byteSet {
	set := spans(first, last)
	for c := int(first); p.fold && c <= int(last); c++ {
		set.add(otherCase(byte(c)))
	}
	return set
}

// quantified parses the quantifiers that follow n.
func (p *parser) quantified(n *node) (*node, error) {
	if err := p.skipIgnored(); err != nil || p.quoting {
		return n, err
	}
	least, most, found, err := p.quantifier()
	if !found || err != nil {
		return n, err
	}
	if err := p.skipIgnored(); err != nil {
		return nil, err
	}
	n = &node{op: opRepeat, sub: []*node{n}, least: least, most: most, lazy: p.ungreedy}
	switch {
	case p.quoting:
	case p.take("+"):
		n.lazy = false
		n = wrap(opAtomic, n)
	case p.take("?"):
		n.lazy = !n.lazy
	}
	if err := p.skipIgnored(); err != nil || p.quoting {
		return n, err
	}
	if _, _, again, err := p.quantifier(); again || err != nil {
		return nil, p.fault("quantifier does not follow a repeatable item")
	}
	return n, nil
}

func (p *parser) quantifier() (least, most int, found bool, err error) {
	from := p.at
	switch {
	case p.take("*"):
		return 0, unbounded, true, nil
	case p.take("+"):
		return 1, unbounded, true, nil
	case p.take("?"):
		return 0, 1, true, nil
	case !p.take("{"):
		return 0, 0, false, nil
	}
	least, found = p.number()
	most = least
	if p.take(",") {
		var bounded bool
		if most, bounded = p.number(); !bounded {
			most = unbounded
		}
	}
	switch {
	case !found || !p.take("}"): // the brace is a literal
		p.at = from
		return 0, 0, false, nil
	case least > maxRepeat || most > maxRepeat:
		return 0, 0, false, p.fault("number too big in {} quantifier")
	case most != unbounded && most < least:
		return 0, 0, false, p.fault("numbers out of order in {} quantifier")
	}
	return least, most, true, nil
}

// number takes decimal digits. A number above maxRepeat is returned as maxRepeat+1.
func (p *parser) number() (n int, found bool) {
	text := p.takeRun(digit, len(p.s))
	n, err := strconv.Atoi(text)
	if err != nil || n > maxRepeat {
		n = maxRepeat + 1
	}
	return n, text != ""
}
