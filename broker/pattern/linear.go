package pattern

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// linear compiles n with Go's regexp package. It returns nil if n uses an unsupported construct or exceeds the package's repetition limit.
// Callers must convert names with latin1 before matching.
func linear(n *node) *regexp.Regexp {
	text, ok := goSyntax(n)
	if !ok {
		return nil
	}
	re, err := regexp.Compile(text)
	if err != nil {
		return nil
	}
	return re
}

// goAnchors holds the Go equivalents of PCRE's anchors. They behave identically for ASCII names without a newline.
var goAnchors = [...]string{
	textStart: `\A`, textEnd: `\z`, lastLineEnd: `\z`, lineStart: `\A`, lineEnd: `\z`, wordEdge: `\b`, notWordEdge: `\B`,
}

func goSyntax(n *node) (text string, ok bool) {
	var b strings.Builder
	ok = writeNode(&b, n)
	return b.String(), ok
}

func writeNode(b *strings.Builder, n *node) bool {
	switch n.op {
	case opByte:
		writeSet(b, n.set)
	case opAnchor:
		b.WriteString(goAnchors[n.anchor])
	case opSequence, opEither, opCapture, opRepeat:
		b.WriteString("(?:")
		for i, sub := range n.sub {
			if i > 0 && n.op == opEither {
				b.WriteByte('|')
			}
			if !writeNode(b, sub) {
				return false
			}
		}
		b.WriteByte(')')
		if n.op == opRepeat {
			b.WriteString(goQuantifier(n.least, n.most))
		}
	default:
		return false
	}
	return true
}

// goQuantifier formats a quantifier in Go syntax. It ignores laziness, which affects only the extent of a match, not whether one exists.
func goQuantifier(least, most int) string {
	if most == unbounded {
		return fmt.Sprintf("{%d,}", least)
	}
	return fmt.Sprintf("{%d,%d}", least, most)
}

func writeSet(b *strings.Builder, set byteSet) {
	if set == (byteSet{}) {
		b.WriteString(`[^\x00-\x{10ffff}]`)
		return
	}
	b.WriteByte('[')
	for c := 0; c < 256; c++ {
		if !set.has(byte(c)) {
			continue
		}
		first := c
		for c < 255 && set.has(byte(c+1)) {
			c++
		}
		fmt.Fprintf(b, `\x%02x-\x%02x`, first, c)
	}
	b.WriteByte(']')
}

func isASCII(s string) bool {
	for i := range len(s) {
		if s[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// latin1 converts s from ISO 8859-1 to UTF-8, so that Go's regexp package sees each original byte as one character.
func latin1(s string) string {
	out := make([]byte, 0, 2*len(s))
	for i := range len(s) {
		out = utf8.AppendRune(out, rune(s[i]))
	}
	return string(out)
}
