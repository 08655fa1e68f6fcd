package pattern

import "strings"

// tree is a parsed expression.
type tree struct {
	root       *node
	groups     int  // capturing groups
	references bool // there are backreferences
	lineEdges  bool // whether the expression has an anchor that can match at a newline
	wordEdges  bool // whether the expression contains \b or \B
}

type op uint8

const (
	opByte      op = iota // one byte of set
	opSequence            // each element of sub in order; if sub is empty, the empty string
	opEither              // alternation: the first element of sub that leads to a match
	opRepeat              // sub[0], repeated between node.least and node.most times
	opCapture             // sub[0], captured as group number node.group
	opReference           // a backreference to group number node.group
	opAnchor              // a zero-width assertion, such as ^ or \b
	opAtomic              // the first match of sub[0], without backtracking into it
	opAhead               // positive or negative lookahead for sub[0]
	opBehind              // positive or negative lookbehind for sub[0], of length [least, most]
)

// unbounded means that a repetition count or length has no upper limit.
const unbounded = -1

type node struct {
	op          op
	sub         []*node
	set         byteSet
	anchor      anchor
	least, most int
	group       int
	lazy        bool // opRepeat
	negated     bool // opAhead, opBehind
	fold        bool // opReference
}

func wrap(op op, sub ...*node) *node { return &node{op: op, sub: sub} }

func oneOf(set byteSet) *node { return &node{op: opByte, set: set} }

type anchor uint8

const (
	textStart   anchor = iota // \A
	textEnd                   // \z
	lastLineEnd               // $ and \Z
	lineStart                 // (?m)^
	lineEnd                   // (?m)$
	wordEdge                  // \b
	notWordEdge               // \B
)

func (a anchor) holds(s string, at int) bool {
	switch a {
	case textStart:
		return at == 0
	case textEnd:
		return at == len(s)
	case lastLineEnd:
		return at == len(s) || s[at:] == "\n"
	case lineStart:
		return at == 0 || (at < len(s) && s[at-1] == '\n')
	case lineEnd:
		return at == len(s) || s[at] == '\n'
	default:
		edge := (at > 0 && word.has(s[at-1])) != (at < len(s) && word.has(s[at]))
		return edge == (a == wordEdge)
	}
}

// length returns bounds for the number of bytes that n matches.
func (n *node) length() (least, most int) {
	const long = 1 << 14 // lengths this large count as unbounded, so that multiplying them cannot overflow
	switch n.op {
	case opByte:
		return 1, 1
	case opAnchor, opAhead, opBehind:
		return 0, 0
	case opReference:
		return 0, unbounded
	}
	for i, sub := range n.sub {
		l, m := sub.length()
		if m == unbounded {
			m = long
		}
		switch {
		case n.op == opEither && i > 0:
			least, most = min(least, l), max(most, m)
		case n.op == opRepeat && n.most == unbounded:
			least, most = l*n.least, long
		case n.op == opRepeat:
			least, most = l*n.least, m*n.most
		default:
			least, most = least+l, most+m
		}
	}
	if most >= long {
		most = unbounded
	}
	return min(least, long), most
}

// matcher returns the fastest matching function that gives correct results for t.
func (t *tree) matcher() func(name string) (matched, finished bool) {
	re := linear(t.root)
	if re == nil {
		return t.searchBounded
	}
	return func(name string) (bool, bool) {
		ascii := isASCII(name)
		switch {
		case t.wordEdges && !ascii, t.lineEdges && strings.Contains(name, "\n"):
			return t.searchBounded(name) // use the backtracking matcher, because Go's anchors differ from PCRE's for these names
		case ascii:
			return re.MatchString(name), true
		default:
			return re.MatchString(latin1(name)), true
		}
	}
}
