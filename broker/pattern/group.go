package pattern

const maxNameBytes = 32

// group parses what follows an opening parenthesis.
func (p *parser) group() (*node, error) {
	outer := p.flags
	n, resetGroups := wrap(opSequence), false
	switch {
	case p.take("*FAIL)"), p.take("*F)"):
		return oneOf(byteSet{}), nil
	case p.sees("*") && p.at+1 < len(p.s) && (upper.has(p.s[p.at+1]) || p.s[p.at+1] == ':'):
		return nil, p.unsupported("a verb or option of the form (*NAME)")
	case !p.take("?"):
		p.groups++
		n.op, n.group = opCapture, p.groups
	case p.take("|"):
		resetGroups = true
	case p.take(">"):
		n.op = opAtomic
	case p.sees("="), p.sees("!"):
		n.op, n.negated = opAhead, p.next() == '!'
	case p.take("<="), p.take("<!"):
		n.op, n.negated = opBehind, p.s[p.at-1] == '!'
	case p.take("P="):
		return p.namedReference(")")
	case p.take("P<"), p.take("<"), p.take("'"):
		if err := p.namedGroup(n); err != nil {
			return nil, err
		}
	case p.sees("("):
		return nil, p.unsupported("a conditional group")
	case p.sees("C"):
		return nil, p.unsupported("a callout")
	case p.seesRecursion():
		return nil, p.unsupported("recursion or a subroutine call")
	default:
		if scoped, err := p.options(); err != nil || !scoped {
			return nil, err
		}
	}
	body, err := p.alternatives(resetGroups)
	if err != nil {
		return nil, err
	}
	if !p.take(")") {
		return nil, p.fault("missing closing parenthesis")
	}
	p.flags, n.sub = outer, []*node{body}
	if n.op == opBehind {
		n.least, n.most = body.length()
	}
	return n, nil
}

func (p *parser) seesRecursion() bool {
	at := p.at
	if p.sees("+") || p.sees("-") {
		at++
	}
	numbered := at < len(p.s) && digit.has(p.s[at])
	return p.sees("R") || p.sees("&") || p.sees("P>") || numbered
}

// namedGroup parses a group's name. The caller has already consumed the opening delimiter.
func (p *parser) namedGroup(n *node) error {
	name, err := p.name(closing(p.s[p.at-1]))
	if err != nil {
		return err
	}
	p.groups++
	n.op, n.group = opCapture, p.groups
	if others := p.names[name]; len(others) == 0 || others[0] != n.group {
		if len(others) > 0 && !p.duplicateNames {
			return p.fault("two named subpatterns have the same name")
		}
		p.names[name] = append(others, n.group)
	}
	return nil
}

func closing(opening byte) string {
	switch opening {
	case '<':
		return ">"
	case '{':
		return "}"
	default:
		return "'"
	}
}

func (p *parser) name(end string) (string, error) {
	name := p.takeRun(word, maxNameBytes)
	if name == "" || !p.take(end) {
		return "", p.fault("subpattern name expected")
	}
	return name, nil
}

func (p *parser) namedReference(end string) (*node, error) {
	name, err := p.name(end)
	if err != nil {
		return nil, err
	}
	return p.reference(name, 0), nil
}

func (p *parser) reference(name string, group int) *node {
	n := &node{op: opReference, group: group, fold: p.fold}
	p.references, p.pending = true, append(p.pending, reference{n, name, p.at})
	return n
}

// options parses the rest of (?i) or the start of (?i:...). scoped is true for the second form.
func (p *parser) options() (scoped bool, err error) {
	for on := true; p.more(); {
		switch p.next() {
		case 'i':
			p.fold = on
		case 's':
			p.dotAll = on
		case 'm':
			p.multiline = on
		case 'x':
			p.extended = on
		case 'U':
			p.ungreedy = on
		case 'J':
			p.duplicateNames = on
		case 'X':
			p.strictEscapes = on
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
