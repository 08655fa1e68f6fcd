package pattern

import (
	"strconv"
	"strings"
)

var (
	escapeAnchors = map[byte]anchor{'A': textStart, 'G': textStart, 'z': textEnd, 'Z': lastLineEnd, 'b': wordEdge, 'B': notWordEdge}
	escapeBytes   = map[byte]byte{'a': '\a', 'b': '\b', 'e': 0x1b, 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}
	octal         = spans('0', '7')
)

// escape parses what follows a backslash outside a class.
func (p *parser) escape() (*node, error) {
	if !p.more() {
		return nil, p.fault(`\ at end of pattern`)
	}
	from := p.at
	c := p.next()
	if a, ok := escapeAnchors[c]; ok {
		return p.anchor(a), nil
	}
	switch {
	case c == 'K': // \K only moves the reported start of the match, which is not used here
		return nil, nil
	case c == 'C':
		return oneOf(byteSet{}.not()), nil
	case c == 'N':
		return oneOf(newline.not()), nil
	case c == 'R':
		return lineBreakOr(vertical), nil
	case c == 'X': // a grapheme cluster is CR LF or one byte, as ISO 8859-1 has no combining characters
		return lineBreakOr(byteSet{}.not()), nil
	case c == 'g':
		return p.numberedReference()
	case c == 'k' && (p.sees("<") || p.sees("{") || p.sees("'")):
		return p.namedReference(closing(p.next()))
	case c == 'k':
		return nil, p.fault(`\k is not followed by a braced, angle-bracketed, or quoted name`)
	case c >= '1' && c <= '9':
		p.at = from
		if n, _ := p.number(); n < 8 || n <= p.groups {
			return p.reference("", n), nil
		}
	}
	p.at = from
	m, err := p.escapedMember()
	if m.isSet {
		return oneOf(m.set), err
	}
	return p.literal(m.char), err
}

// lineBreakOr matches CR LF, or else one byte of a set.
func lineBreakOr(set byteSet) *node {
	return wrap(opAtomic, wrap(opEither, wrap(opSequence, oneOf(spans('\r', '\r')), oneOf(newline)), oneOf(set)))
}

// numberedReference parses what follows \g.
func (p *parser) numberedReference() (*node, error) {
	if p.sees("<") || p.sees("'") {
		return nil, p.unsupported("recursion or a subroutine call")
	}
	braced := p.take("{")
	relative := p.take("-")
	n, found := p.number()
	switch {
	case braced && !relative && !found:
		return p.namedReference("}")
	case !found || (braced && !p.take("}")):
		return nil, p.fault(`\g is not followed by a number or a braced name or number`)
	case relative && n > 0:
		n = p.groups + 1 - n
	}
	return p.reference("", n), nil
}

// member is an element of a character class: one byte, or a set such as \d.
type member struct {
	char  byte
	set   byteSet
	isSet bool
}

func setMember(set byteSet, negated bool) member {
	if negated {
		set = set.not()
	}
	return member{set: set, isSet: true}
}

// escapedMember parses the escapes that are valid inside a class.
func (p *parser) escapedMember() (member, error) {
	if !p.more() {
		return member{}, p.fault(`\ at end of pattern`)
	}
	if text := p.takeRun(octal, 3); text != "" {
		return p.code(text, 8)
	}
	c := p.next()
	if char, ok := escapeBytes[c]; ok {
		return member{char: char}, nil
	}
	if set, ok := escapeSets[c|0x20]; ok && alpha.has(c) {
		return setMember(set, upper.has(c)), nil
	}
	hex := posixSets["xdigit"]
	switch {
	case c == 'p', c == 'P':
		return p.property(c == 'P')
	case c == 'x' && p.take("{"):
		return p.bracedCode(hex, 16)
	case c == 'x':
		return p.code("0"+p.takeRun(hex, 2), 16)
	case c == 'o' && p.take("{"):
		return p.bracedCode(octal, 8)
	case c == 'c' && p.more() && p.s[p.at] < 0x80:
		return member{char: strings.ToUpper(string(p.next()))[0] ^ 0x40}, nil
	case strings.IndexByte("coLlNUu", c) >= 0, p.strictEscapes && c < 0x80 && alpha.has(c):
		return member{}, p.fault(`unrecognized character follows \`)
	}
	return member{char: c}, nil
}

func (p *parser) bracedCode(digits byteSet, base int) (member, error) {
	text := p.takeRun(digits, len(p.s))
	if text == "" || !p.take("}") {
		return member{}, p.fault(`digits or closing brace missing in \x{} or \o{}`)
	}
	return p.code(text, base)
}

func (p *parser) code(text string, base int) (member, error) {
	n, err := strconv.ParseUint(text, base, 8)
	if err != nil {
		return member{}, p.fault(`character code point value in \x{} or \o{} is too large`)
	}
	return member{char: byte(n)}, nil
}

// property parses what follows \p or \P.
func (p *parser) property(negated bool) (member, error) {
	var name string
	if p.take("{") {
		negated = negated != p.take("^")
		name = p.takeRun(spans('}', '}').not(), len(p.s))
		if !p.take("}") {
			return member{}, p.fault(`malformed \P or \p sequence`)
		}
	} else {
		name = p.takeRun(alpha, 1)
	}
	set, ok := property(name)
	if !ok {
		return member{}, p.fault(`unknown property name after \P or \p`)
	}
	return setMember(set, negated), nil
}
