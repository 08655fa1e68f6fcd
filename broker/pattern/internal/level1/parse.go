package level1

import (
	"strconv"
	"strings"
)

const (
	maxDepth  = 100
	maxRepeat = 65535
)

// parser turns an expression into nodes.
type parser struct {
	s      string
	at     int
	depth  int
	groups int
	fold   bool // (?i)
	dotAll bool // (?s)
	lines  bool // (?m)
}

func (p *parser) parse() (node, error) {
	n, err := p.alternatives()
	if err == nil && p.at < len(p.s) {
		err = p.fault("unmatched closing parenthesis")
	}
	return n, err
}

func (p *parser) fault(text string) error { return &Error{Text: text, At: p.at} }

// take consumes prefix if the remaining input starts with it, and reports whether it did so.
func (p *parser) take(prefix string) bool {
	if strings.HasPrefix(p.s[p.at:], prefix) {
		p.at += len(prefix)
		return true
	}
	return false
}

func (p *parser) alternatives() (node, error) {
	if p.depth++; p.depth > maxDepth {
		return nil, p.fault("parentheses are too deeply nested")
	}
	defer func() { p.depth-- }()
	all, err := p.sequence()
	for err == nil && p.take("|") {
		var next node
		next, err = p.sequence()
		all = either(all, next)
	}
	return all, err
}

func (p *parser) sequence() (node, error) {
	var all node = empty
	for p.at < len(p.s) && p.s[p.at] != '|' && p.s[p.at] != ')' {
		n, repeatable, err := p.atom()
		if err == nil && repeatable {
			n, err = p.quantified(n)
		}
		if err != nil {
			return nil, err
		}
		all = sequence(all, n)
	}
	return all, nil
}

// atom parses one element. repeatable is false for an assertion, which cannot take a quantifier.
func (p *parser) atom() (n node, repeatable bool, err error) {
	c := p.s[p.at]
	p.at++
	switch c {
	case '(':
		return p.group()
	case '[':
		in, err := p.class()
		return one(in), true, err
	case '.':
		dotAll := p.dotAll
		return one(func(b byte) bool { return dotAll || b != '\n' }), true, nil
	case '^':
		lines := p.lines
		return assert(func(s string, at int) bool { return at == 0 || lines && s[at-1] == '\n' }), true, nil
	case '$':
		lines := p.lines
		return assert(func(s string, at int) bool {
			return at == len(s) || s[at] == '\n' && (lines || at == len(s)-1)
		}), true, nil
	case '*', '+', '?':
		p.at--
		return nil, false, p.fault("quantifier does not follow a repeatable item")
	case '\\':
		return p.escape()
	default:
		return one(p.literal(c)), true, nil
	}
}

func (p *parser) literal(c byte) func(byte) bool {
	if p.fold {
		lower := toLower(c)
		return func(b byte) bool { return toLower(b) == lower }
	}
	return func(b byte) bool { return b == c }
}

func toLower(b byte) byte {
	if b >= 'A' && b <= 'Z' {
		b += 'a' - 'A'
	}
	return b
}

// quantified parses the quantifiers that follow n.
func (p *parser) quantified(n node) (node, error) {
	least, most, ok, err := p.quantifier()
	if !ok || err != nil {
		return n, err
	}
	switch {
	case p.take("+"):
		n = atomic(repeat(n, least, most, false))
	default:
		n = repeat(n, least, most, p.take("?"))
	}
	if _, _, again, err := p.quantifier(); again || err != nil {
		return nil, p.fault("quantifier does not follow a repeatable item")
	}
	return n, nil
}

func (p *parser) quantifier() (least, most int, ok bool, err error) {
	switch {
	case p.take("*"):
		return 0, -1, true, nil
	case p.take("+"):
		return 1, -1, true, nil
	case p.take("?"):
		return 0, 1, true, nil
	case p.at < len(p.s) && p.s[p.at] == '{':
		return p.counts()
	}
	return 0, 0, false, nil
}

// counts parses {n}, {n,} and {n,m}. Any other brace is a literal character.
func (p *parser) counts() (least, most int, ok bool, err error) {
	text, _, closed := strings.Cut(p.s[p.at+1:], "}")
	from, to, ranged := strings.Cut(text, ",")
	if !closed || !digits(from) || to != "" && !digits(to) {
		return 0, 0, false, nil
	}
	p.at += len(text) + 2
	least, err = strconv.Atoi(from)
	switch most = least; {
	case ranged && to == "":
		most = -1
	case ranged && err == nil:
		most, err = strconv.Atoi(to)
	}
	switch {
	case err != nil || least > maxRepeat || most > maxRepeat:
		return 0, 0, false, p.fault("number too big in {} quantifier")
	case most >= 0 && most < least:
		return 0, 0, false, p.fault("numbers out of order in {} quantifier")
	}
	return least, most, true, nil
}

func digits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

// group parses what follows an opening parenthesis.
func (p *parser) group() (n node, repeatable bool, err error) {
	fold, dotAll, lines := p.fold, p.dotAll, p.lines
	restore := func() { p.fold, p.dotAll, p.lines = fold, dotAll, lines }
	wrap := func(n node) node { return n }
	switch {
	case p.take("?:"):
	case p.take("?>"):
		wrap = atomic
	case p.take("?="):
		wrap = func(n node) node { return ahead(n, true) }
	case p.take("?!"):
		wrap = func(n node) node { return ahead(n, false) }
	case p.take("?<="):
		wrap = func(n node) node { return behind(n, true) }
	case p.take("?<!"):
		wrap = func(n node) node { return behind(n, false) }
	case p.take("?#"):
		_, rest, closed := strings.Cut(p.s[p.at:], ")")
		if p.at = len(p.s) - len(rest); !closed {
			return nil, false, p.fault("missing ) after (?# comment")
		}
		return empty, false, nil
	case p.take("?P<"), p.take("?<"), p.take("?'"):
		end := strings.IndexAny(p.s[p.at:], ">'")
		if end <= 0 {
			return nil, false, p.fault("subpattern name expected")
		}
		p.at += end + 1
		wrap = p.numbered()
	case p.take("?"):
		scoped, err := p.flags()
		if err != nil || !scoped {
			return empty, false, err // the flags apply until the enclosing group ends
		}
	default:
		wrap = p.numbered()
	}
	n, err = p.alternatives()
	if err == nil && !p.take(")") {
		err = p.fault("missing closing parenthesis")
	}
	restore()
	if err != nil {
		return nil, false, err
	}
	return wrap(n), true, nil
}

func (p *parser) numbered() func(node) node {
	p.groups++
	group := p.groups
	return func(n node) node { return capture(n, group) }
}

// flags parses inline flags: (?i), or the start of (?i:...).
func (p *parser) flags() (scoped bool, err error) {
	on := true
	for p.at < len(p.s) {
		c := p.s[p.at]
		p.at++
		switch c {
		case 'i':
			p.fold = on
		case 's':
			p.dotAll = on
		case 'm':
			p.lines = on
		case '-':
			on = false
		case ':':
			return true, nil
		case ')':
			return false, nil
		default:
			return false, p.fault("unrecognized character after (? or (?-")
		}
	}
	return false, p.fault("missing closing parenthesis")
}
