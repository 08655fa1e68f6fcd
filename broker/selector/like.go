package selector

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Pattern decides whether a whole string matches.
type Pattern interface{ Match(s string) bool }

// The wildcard elements of a LIKE pattern.
const (
	anyOne  rune = -1 // the _ wildcard
	anyMany rune = -2 // the % wildcard
)

// CompileLike compiles a LIKE pattern, in which _ matches one byte and % matches any number of bytes. As in RabbitMQ, neither wildcard
// matches a line feed. The escape argument is empty or one byte. A byte after the escape is matched literally.
func CompileLike(text, escape string) (Pattern, error) {
	if len(escape) > 1 {
		return nil, fmt.Errorf("the LIKE escape %.20q must be one ASCII character", escape)
	}
	elements := make([]rune, 0, len(text))
	for i := 0; i < len(text); i++ {
		if text[i:i+1] == escape && i+1 < len(text) {
			i++
			elements = append(elements, rune(text[i]))
		} else {
			elements = append(elements, wildcard(rune(text[i])))
		}
	}
	return newWildcards(elements, false), nil
}

// NoEscape means that a pattern has no escape character.
const NoEscape rune = -1

// CompileCharacterLike compiles a LIKE pattern by the JMS rules: _ matches one UTF-8 character and % matches any number of characters. Both
// wildcards match line feeds. A character after the escape is matched literally.
func CompileCharacterLike(text string, escape rune) (Pattern, error) {
	var elements []rune
	escaped := false
	for _, c := range text {
		switch {
		case escaped:
			elements, escaped = append(elements, c), false
		case c == escape:
			escaped = true
		default:
			elements = append(elements, wildcard(c))
		}
	}
	if escaped {
		return nil, errors.New("the LIKE pattern ends with its escape character")
	}
	return newWildcards(elements, true), nil
}

func wildcard(c rune) rune {
	switch c {
	case '_':
		return anyOne
	case '%':
		return anyMany
	}
	return c
}

// wildcards is a LIKE pattern compiled to a bit-parallel automaton (the shift-and algorithm). State bit n is set if the input so far can
// match the first n pattern elements, not counting %. Matching never backtracks: each input byte costs one step per 64 elements.
type wildcards struct {
	characters bool     // the input is UTF-8, and wildcards match line feeds
	last       int      // index of the state bit for a complete match
	loops      []uint64 // bit set of the elements followed by %
	// rows has one row for each distinct literal character in the pattern. A row is a bit set, len(loops) words long, of the pattern
	// elements that match that character. Row 0 is for all characters that do not occur in the pattern.
	rows  []uint64
	ascii [utf8.RuneSelf]uint16 // maps each ASCII character to its row in rows
	other map[rune]uint16
}

func newWildcards(elements []rune, characters bool) *wildcards {
	p := &wildcards{characters: characters}
	rows := uint16(1)
	if !characters {
		p.ascii['\n'], rows = 1, 2
	}
	for _, c := range elements {
		if c != anyMany {
			p.last++
		}
		if c < 0 || p.row(c) != 0 {
			continue
		}
		if c < utf8.RuneSelf {
			p.ascii[c] = rows
		} else {
			xmaps.Put(&p.other, c, rows)
		}
		rows++
	}
	words := p.last/64 + 1
	p.loops, p.rows = make([]uint64, words), make([]uint64, int(rows)*words)
	bit := 0
	for _, c := range elements {
		if c == anyMany {
			p.loops[bit/64] |= 1 << (bit % 64)
			continue
		}
		bit++
		for row := range int(rows) {
			if (c == anyOne && (characters || row != p.row('\n'))) || (c != anyOne && row == p.row(c)) {
				p.rows[row*words+bit/64] |= 1 << (bit % 64)
			}
		}
	}
	return p
}

func (p *wildcards) row(c rune) int {
	if c < utf8.RuneSelf {
		return int(p.ascii[c])
	}
	return int(p.other[c])
}

func (p *wildcards) Match(s string) bool {
	var small [2]uint64
	words := len(p.loops)
	state := small[:min(words, len(small))]
	if words > len(small) {
		state = make([]uint64, words)
	}
	state[0] = 1
	for i := 0; i < len(s); {
		c, size := rune(s[i]), 1
		if c >= utf8.RuneSelf && p.characters {
			c, size = utf8.DecodeRuneInString(s[i:])
		}
		i += size
		stay := ^uint64(0)
		if c == '\n' && !p.characters {
			stay = 0
		}
		accepts := p.rows[p.row(c)*words:][:words]
		var carry, alive uint64
		for w, bits := range state {
			state[w] = (bits<<1|carry)&accepts[w] | bits&p.loops[w]&stay
			carry, alive = bits>>63, alive|state[w]
		}
		if alive == 0 {
			return false
		}
	}
	return state[p.last/64]>>(p.last%64)&1 != 0
}

// CompileRegexp compiles a PCRE expression. As in RabbitMQ, the first match must cover the whole string, so "a|ab" does not match "ab".
// Matching fails if it exceeds pattern.MaxSteps.
func CompileRegexp(text string) (Pattern, error) {
	if pattern.TooLarge(text) {
		return nil, fmt.Errorf("the regular expression %.40q is too large; use fewer repetitions", text)
	}
	p, err := pattern.Compile(text) // Compile text alone first: an invalid pattern such as "a)(b" would become valid inside the group below.
	if err == nil {
		p, err = pattern.Compile(`\A(?>` + text + `)\z`)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid regular expression %.40q: %w", text, err)
	}
	return p, nil
}
