package pattern

import "strings"

// class parses what follows an opening bracket.
func (p *parser) class() (*node, error) {
	switch {
	case p.take("[:<:]]"):
		return p.wordBoundary(wrap(opAhead, oneOf(word)))
	case p.take("[:>:]]"):
		return p.wordBoundary(&node{op: opBehind, sub: []*node{oneOf(word)}, least: 1, most: 1})
	case p.sees(":"):
		if _, ok := posixName(p.s[p.at-1:]); ok {
			return nil, p.fault("POSIX named classes are supported only within a class")
		}
	}
	var set byteSet
	p.skipQuoteMarks()
	negated := !p.quoting && p.take("^")
	for first := true; ; first = false {
		p.skipQuoteMarks()
		if !first && !p.quoting && p.take("]") {
			return oneOf(setMember(set, negated).set), nil
		}
		item, err := p.classItem()
		if err != nil {
			return nil, err
		}
		set = set.or(item)
	}
}

// wordBoundary builds [[:<:]] or [[:>:]] as \b followed by a lookaround. As in PCRE, a quantifier applies only to the lookaround.
func (p *parser) wordBoundary(side *node) (*node, error) {
	side, err := p.quantified(side)
	return wrap(opSequence, p.anchor(wordEdge), side), err
}

func (p *parser) skipQuoteMarks() {
	for p.takeQuoteMark() {
	}
}

// classItem parses one item of a character class: a byte, a set such as \d, or a range such as a-z.
func (p *parser) classItem() (byteSet, error) {
	first, err := p.member()
	if err != nil || first.isSet {
		return first.set, err
	}
	alone := p.span(first.char, first.char)
	p.skipQuoteMarks()
	if p.quoting || !p.take("-") {
		return alone, nil
	}
	p.skipQuoteMarks()
	if !p.quoting && p.sees("]") {
		return alone.or(spans('-', '-')), nil
	}
	last, err := p.member()
	switch {
	case err != nil:
		return byteSet{}, err
	case last.isSet || last.char < first.char:
		return byteSet{}, p.fault("range out of order in character class")
	}
	return p.span(first.char, last.char), nil
}

func (p *parser) member() (member, error) {
	switch {
	case !p.more():
		return member{}, p.fault("missing terminating ] for character class")
	case p.quoting:
	case p.take(`\`):
		return p.escapedMember()
	case p.sees("[:"):
		if name, ok := posixName(p.s[p.at:]); ok {
			return p.posixClass(name)
		}
	}
	return member{char: p.next()}, nil
}

// posixName returns the class name if text starts with [:name:].
func posixName(text string) (name string, ok bool) {
	name, _, ok = strings.Cut(text[len("[:"):], "]")
	name, colon := strings.CutSuffix(name, ":")
	return name, ok && colon && !strings.Contains(name, "[:")
}

func (p *parser) posixClass(text string) (member, error) {
	p.take("[:")
	name, negated := strings.CutPrefix(text, "^")
	if p.fold && (name == "upper" || name == "lower") {
		name = "alpha"
	}
	set, ok := posixSets[name]
	if !ok {
		return member{}, p.fault("unknown POSIX class name")
	}
	p.take(text + ":]")
	return setMember(set, negated), nil
}
