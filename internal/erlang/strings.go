package erlang

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// quoting says how to read the text between quotes. Characters without an escape always keep their bytes, as they do in RabbitMQ,
// which reads its files as Latin-1.
type quoting struct {
	verbatim bool // a backslash is an ordinary character
	bytes    bool // an escape stands for one byte, and not for a character in UTF-8
}

// strings reads a string and all that directly follow it, as in "a" "b".
func (r *Reader) strings(bytes bool) (String, error) {
	var all strings.Builder
	for ; strings.HasPrefix(r.rest, `"`); r.space() {
		var part string
		var err error
		if strings.HasPrefix(r.rest, `"""`) {
			part, err = r.tripleQuoted(quoting{verbatim: true})
		} else {
			r.rest = r.rest[1:]
			part, err = r.quoted(`"`, quoting{bytes: bytes})
		}
		if err != nil {
			return "", err
		}
		all.WriteString(part)
	}
	return String(all.String()), nil
}

// quoted reads up to the closing quote, or to the end of the text if quote is empty.
func (r *Reader) quoted(quote string, how quoting) (string, error) {
	var b strings.Builder
	start := r.rest
	for r.rest != "" {
		c := r.rest[0]
		r.rest = r.rest[1:]
		switch {
		case quote != "" && c == quote[0]:
			return b.String(), nil
		case c != '\\' || how.verbatim:
			b.WriteByte(c)
		case r.rest != "" && r.rest[0] >= utf8.RuneSelf: // the backslash has no effect
		default:
			code, err := r.escape()
			if err != nil {
				return "", err
			}
			if how.bytes {
				b.WriteByte(byte(code))
			} else {
				b.WriteRune(code)
			}
		}
	}
	if quote == "" {
		return b.String(), nil
	}
	r.rest = start // report the line of the opening quote
	return "", errEnds
}

var escapeSequence = regexp.MustCompile(`^(?:([0-7]{1,3})|x([[:xdigit:]]{2})|x\{([[:xdigit:]]+)\}|\^([?-_a-z])|([^x^]))`)

// escape reads what follows a backslash.
func (r *Reader) escape() (rune, error) {
	const letters, meanings = "bdefnrstv", "\b\x7f\x1b\f\n\r \t\v"
	groups := r.take(escapeSequence)
	if groups == nil {
		return 0, r.expected("a valid escape sequence")
	}
	digits, base := groups[2]+groups[3], 16
	switch octal, control, other := groups[1], groups[4], groups[5]; {
	case control == "?":
		return 0x7f, nil
	case control != "":
		return rune(control[0] & 0x1f), nil
	case other != "":
		if i := strings.Index(letters, other); i >= 0 {
			return rune(meanings[i]), nil
		}
		return []rune(other)[0], nil
	case octal != "":
		digits, base = octal, 8
	}
	code, err := strconv.ParseInt(digits, base, 32)
	if err != nil || !utf8.ValidRune(rune(code)) {
		return 0, &Error{Problem: "an escape sequence is not a Unicode character"}
	}
	return rune(code), nil
}

var tripleQuote = regexp.MustCompile(`^("{3,})[ \t\r]*\n`)

// tripleQuoted reads a string of several lines, and removes the indentation of its closing quotes from each.
func (r *Reader) tripleQuoted(how quoting) (string, error) {
	opening := r.take(tripleQuote)
	if opening == nil {
		return "", r.expected("a line break after triple quotes")
	}
	length := 0
	for line := range strings.Lines(r.rest) {
		if bare := strings.TrimLeft(line, " \t"); strings.HasPrefix(bare, opening[1]) {
			body, indent := r.rest[:length], line[:len(line)-len(bare)]
			r.rest = r.rest[length+len(indent)+len(opening[1]):]
			return unindent(body, indent, how)
		}
		length += len(line)
	}
	return "", errEnds
}

func unindent(body, indent string, how quoting) (string, error) {
	var b strings.Builder
	for line := range strings.Lines(body) {
		line, indented := strings.CutPrefix(line, indent)
		if !indented && strings.TrimRight(line, "\r\n") != "" {
			return "", &Error{Problem: "a line of a string is indented less than the closing triple quotes"}
		}
		b.WriteString(line)
	}
	return NewReader(strings.TrimSuffix(strings.TrimSuffix(b.String(), "\n"), "\r")).quoted("", how)
}

var sigilType = regexp.MustCompile(`^[bBsS]?`)

// sigil reads the rest of a string such as ~"text" or ~S[text].
func (r *Reader) sigil() (String, error) {
	const opening, closing = "([{</|'\"`#", ")]}>/|'\"`#"
	kind := r.take(sigilType)[0]
	if strings.HasPrefix(r.rest, `"""`) {
		text, err := r.tripleQuoted(quoting{verbatim: kind != "b" && kind != "s"})
		return String(text), err
	}
	if r.rest == "" || strings.IndexByte(opening, r.rest[0]) < 0 {
		return "", r.expected("a string after ~")
	}
	i := strings.IndexByte(opening, r.rest[0])
	r.rest = r.rest[1:]
	text, err := r.quoted(closing[i:i+1], quoting{verbatim: kind == "B" || kind == "S"})
	return String(text), err
}
