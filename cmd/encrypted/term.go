package encrypted

import (
	"encoding/binary"
	"errors"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/internal/xslices"
)

// Term is an Erlang term that can be the value of a setting.
type Term struct {
	Text string
	form form
}

// form is the Erlang type of a term. It matters only to RabbitMQ.
type form uint8

const (
	octets     form = iota // <<"text">>
	characters             // "text"
	bare                   // an unquoted atom or number, encoded as an Erlang binary
)

// ParseTerm parses "text" and <<"text">> as rabbitmqctl does. Any other input is taken literally.
func ParseTerm(s string) (Term, error) {
	t, closed := Term{form: characters}, true
	switch {
	case strings.HasPrefix(s, `<<"`):
		s, closed = strings.CutSuffix(s[len("<<"):], ">>")
		s, t.form = strings.TrimSuffix(s, "/utf8"), octets
	case !strings.HasPrefix(s, `"`):
		return Term{Text: s}, nil
	}
	var err error
	if t.Text, err = strconv.Unquote(s); err != nil || !closed || (t.form == characters && !utf8.ValidString(t.Text)) {
		return Term{}, errors.New(`the value starts with a quote but is not a valid string; use "text" or <<"text">>`)
	}
	return t, nil
}

// Literal formats the term as rabbitmqctl does.
func (t Term) Literal() string {
	switch t.form {
	case octets:
		return "<<" + strconv.Quote(t.Text) + ">>"
	case characters:
		return strconv.Quote(t.Text)
	}
	return t.Text
}

// Tags of Erlang's External Term Format.
const (
	version         = 131
	tagSmallInteger = 97
	tagInteger      = 98
	tagLatin1Atom   = 100
	tagNil          = 106
	tagString       = 107
	tagList         = 108
	tagBinary       = 109
	tagSmallBig     = 110
	tagAtom         = 118
	tagSmallAtom    = 119
)

func (t Term) encode() []byte {
	if t.form != characters {
		return append(binary.BigEndian.AppendUint32([]byte{version, tagBinary}, uint32(len(t.Text))), t.Text...)
	}
	b := binary.BigEndian.AppendUint32([]byte{version, tagList}, uint32(utf8.RuneCountInString(t.Text)))
	for _, r := range t.Text {
		if r <= 0xff {
			b = append(b, tagSmallInteger, byte(r))
		} else {
			b = binary.BigEndian.AppendUint32(append(b, tagInteger), uint32(r))
		}
	}
	return append(b, tagNil)
}

// decodeTerm decodes exactly one Erlang term. Callers treat a failure as the sign of a wrong key.
func decodeTerm(b []byte) (Term, bool) {
	if len(b) < 2 || b[0] != version {
		return Term{}, false
	}
	switch body := b[2:]; b[1] {
	case tagBinary:
		text, ok := sized(body, 4)
		return Term{string(text), octets}, ok
	case tagNil:
		return Term{"", characters}, len(body) == 0
	case tagString:
		text, ok := sized(body, 2)
		return Term{latin1(text), characters}, ok
	case tagList:
		text, ok := codePoints(body)
		return Term{text, characters}, ok
	case tagLatin1Atom:
		text, ok := sized(body, 2)
		return Term{latin1(text), bare}, ok
	case tagAtom:
		text, ok := sized(body, 2)
		return Term{string(text), bare}, ok
	case tagSmallAtom:
		text, ok := sized(body, 1)
		return Term{string(text), bare}, ok
	case tagSmallBig:
		text, ok := bigInteger(body)
		return Term{text, bare}, ok
	}
	n, rest, ok := integer(b[1:])
	return Term{strconv.Itoa(int(n)), bare}, ok && len(rest) == 0
}

// sized strips a big-endian length prefix of lengthBytes bytes. It returns the rest of b, and whether the rest has the stated length.
func sized(b []byte, lengthBytes int) ([]byte, bool) {
	if len(b) < lengthBytes {
		return nil, false
	}
	var n uint64
	for _, digit := range b[:lengthBytes] {
		n = n<<8 | uint64(digit)
	}
	return b[lengthBytes:], n == uint64(len(b)-lengthBytes)
}

func latin1(b []byte) string {
	return string(xslices.Map(b, func(c byte) rune { return rune(c) }))
}

func codePoints(b []byte) (string, bool) {
	if len(b) < 4 {
		return "", false
	}
	var text strings.Builder
	count, b := binary.BigEndian.Uint32(b), b[4:]
	for range count {
		r, rest, ok := integer(b)
		if !ok || !utf8.ValidRune(r) {
			return "", false
		}
		text.WriteRune(r)
		b = rest
	}
	return text.String(), len(b) == 1 && b[0] == tagNil
}

func integer(b []byte) (n int32, rest []byte, ok bool) {
	switch {
	case len(b) >= 2 && b[0] == tagSmallInteger:
		return int32(b[1]), b[2:], true
	case len(b) >= 5 && b[0] == tagInteger:
		return int32(binary.BigEndian.Uint32(b[1:])), b[5:], true
	}
	return 0, nil, false
}

// bigInteger decodes an Erlang big integer, which consists of a length, a sign and little-endian digits.
func bigInteger(b []byte) (string, bool) {
	if len(b) < 2 || int(b[0]) != len(b)-2 || b[1] > 1 {
		return "", false
	}
	digits := slices.Clone(b[2:])
	slices.Reverse(digits)
	n := new(big.Int).SetBytes(digits)
	if b[1] == 1 {
		n.Neg(n)
	}
	return n.String(), true
}
