package pattern

import (
	"strings"
	"unicode"
)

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
		tables[0] = unicode.Scripts[name]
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
