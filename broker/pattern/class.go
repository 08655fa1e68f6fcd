package pattern

import (
	"strings"
	"unicode"

	"github.com/warrenmq/warren/internal/stabletext"
)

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

// byteSet has one bit for each byte value.
type byteSet [4]uint64

func (s *byteSet) has(c byte) bool { return s[c/64]>>(c%64)&1 == 1 }

func (s *byteSet) add(c byte) { s[c/64] |= 1 << (c % 64) }

func (s byteSet) or(t byteSet) byteSet {
	return byteSet{s[0] | t[0], s[1] | t[1], s[2] | t[2], s[3] | t[3]}
}

func (s byteSet) not() byteSet { return byteSet{^s[0], ^s[1], ^s[2], ^s[3]} }

// spans builds a set from byte ranges. Each pair of arguments gives the first and last byte of a range.
func spans(pairs ...byte) (s byteSet) {
	for ; len(pairs) > 0; pairs = pairs[2:] {
		for c := int(pairs[0]); c <= int(pairs[1]); c++ {
			s.add(byte(c))
		}
	}
	return s
}

// These character classes match Erlang's build of PCRE, which interprets bytes as ISO 8859-1.
var (
	digit   = spans('0', '9')
	upper   = spans('A', 'Z', 0xc0, 0xd6, 0xd8, 0xde)
	lower   = spans('a', 'z', 0xaa, 0xaa, 0xb5, 0xb5, 0xba, 0xba, 0xdf, 0xf6, 0xf8, 0xff)
	alpha   = upper.or(lower)
	alnum   = alpha.or(digit)
	word    = alnum.or(spans('_', '_'))
	space   = spans('\t', '\r', ' ', ' ')
	blank   = spans('\t', '\t', ' ', ' ')
	graph   = spans('!', '~', 0xa0, 0xff)
	newline = spans('\n', '\n')

	horizontal = blank.or(spans(0xa0, 0xa0))
	vertical   = spans('\n', '\r', 0x85, 0x85)
)

// escapeSets maps lowercase escape letters to character classes. The uppercase letter selects the complement.
var escapeSets = map[byte]byteSet{'d': digit, 'w': word, 's': space, 'h': horizontal, 'v': vertical}

var posixSets = map[string]byteSet{
	"alnum": alnum, "alpha": alpha, "ascii": spans(0, 0x7f), "blank": blank, "cntrl": spans(0, 0x1f, 0x7f, 0x9f), "digit": digit,
	"graph": graph, "lower": lower, "print": graph.or(spans(' ', ' ')), "punct": graph.not().or(alnum).not(), "space": space,
	"upper": upper, "word": word, "xdigit": spans('0', '9', 'A', 'F', 'a', 'f'),
}

// otherCase converts a lowercase letter to uppercase, and vice versa. A byte that has no other case is returned unchanged.
func otherCase(c byte) byte {
	if upper.has(c) || upper.has(c^0x20) {
		return c ^ 0x20
	}
	return c
}

// property returns the bytes that have a Unicode property, as in \p{name}.
func property(name string) (set byteSet, ok bool) {
	var categories string
	switch name {
	case "Any":
		return set.not(), true
	case "L&":
		categories = "Lu Ll Lt"
	case "Xan":
		categories = "L N"
	case "Xwd":
		categories, set = "L N", spans('_', '_')
	case "Xsp", "Xps":
		categories, set = "Z", horizontal.or(vertical)
	case "Xuc":
		return spans('$', '$', '@', '@', '`', '`', 0xa0, 0xff), true
	}
	tables := []*unicode.RangeTable{unicode.Categories[name]}
	if categories != "" {
		tables = nil
		for category := range strings.FieldsSeq(categories) {
			tables = append(tables, unicode.Categories[category])
		}
	} else if tables[0] == nil {
		tables[0] = stabletext.Script(name)
	}
	if tables[0] == nil {
		return set, false
	}
	for c := range 256 {
		if unicode.In(rune(c), tables...) {
			set.add(byte(c))
		}
	}
	return set, true
}
