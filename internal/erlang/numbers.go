package erlang

import (
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// digitsMax bounds the length of a number, and so the cost of arithmetic.
const digitsMax = 1024

var (
	basedInteger = regexp.MustCompile(`^(\d\d?)#([[:alnum:]]+(?:_[[:alnum:]]+)*)`)
	decimal      = regexp.MustCompile(`^\d+(?:_\d+)*(\.\d+(?:_\d+)*(?:[eE][-+]?\d+(?:_\d+)*)?)?`)

	errNumber     error = &Error{Problem: fmt.Sprintf("a number is invalid or has more than %d digits", digitsMax)}
	errArithmetic error = &Error{Problem: "an arithmetic expression is invalid"}
)

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// number reads an unsigned number: 10, 1_000, 1.5e3, 16#ff or $a.
func (r *Reader) number() (Number, error) {
	if r.Skip("$") {
		code, err := r.character()
		return Number(strconv.Itoa(int(code))), err
	}
	groups := r.take(basedInteger)
	if groups == nil {
		text := strings.ReplaceAll(r.take(decimal)[0], "_", "")
		if len(text) > digitsMax {
			return "", errNumber
		}
		return Number(text), nil
	}
	base, err := strconv.Atoi(groups[1])
	if err != nil || base < 2 || base > 36 || len(groups[2]) > digitsMax {
		return "", errNumber
	}
	n, ok := new(big.Int).SetString(strings.ReplaceAll(groups[2], "_", ""), base)
	if !ok {
		return "", errNumber
	}
	return integer(n)
}

func integer(n *big.Int) (Number, error) {
	if text := n.String(); len(text) <= digitsMax {
		return Number(text), nil
	}
	return "", errNumber
}

func (r *Reader) character() (rune, error) {
	code, size := utf8.DecodeRuneInString(r.rest)
	r.rest = r.rest[size:]
	switch {
	case size == 0:
		return 0, errEnds
	case code == '\\':
		return r.escape()
	}
	return code, nil
}

// signed reads a number after its sign.
func (r *Reader) signed() (any, error) {
	sign := r.rest[0]
	r.rest = r.rest[1:]
	term, err := r.nested(r.operand)
	n, isNumber := term.(Number)
	switch {
	case err != nil || isOpaque(term):
		return term, err
	case !isNumber:
		return nil, errArithmetic
	case sign == '+':
		return n, nil
	}
	return Number(strings.TrimPrefix("-"+string(n), "--")), nil
}

// compute applies an arithmetic operator.
func compute(left any, operator string, right any) (any, error) {
	if isOpaque(left) || isOpaque(right) {
		return Opaque("an expression"), nil
	}
	a, _ := left.(Number)
	b, _ := right.(Number)
	x, leftIsInteger := new(big.Int).SetString(string(a), 10)
	y, rightIsInteger := new(big.Int).SetString(string(b), 10)
	switch {
	case !leftIsInteger || !rightIsInteger || operator == "/":
		return computeFloat(a, operator, b)
	case operator == "+":
		return integer(x.Add(x, y))
	case operator == "-":
		return integer(x.Sub(x, y))
	case operator == "*":
		return integer(x.Mul(x, y))
	case operator == "bsl" && y.IsUint64() && y.Uint64() <= digitsMax:
		return integer(x.Lsh(x, uint(y.Uint64())))
	case operator == "bsl" || y.Sign() == 0:
		return nil, errArithmetic
	case operator == "div":
		return integer(x.Quo(x, y))
	}
	return integer(x.Rem(x, y))
}

func computeFloat(a Number, operator string, b Number) (any, error) {
	x, errX := strconv.ParseFloat(string(a), 64)
	y, errY := strconv.ParseFloat(string(b), 64)
	result, defined := map[string]float64{"+": x + y, "-": x - y, "*": x * y, "/": x / y}[operator]
	if errX != nil || errY != nil || !defined || math.IsInf(result, 0) || math.IsNaN(result) {
		return nil, errArithmetic
	}
	text := strconv.FormatFloat(result, 'f', -1, 64)
	if !strings.Contains(text, ".") {
		text += ".0"
	}
	return Number(text), nil
}

// IPAddress converts a tuple of 4 bytes, or of 8 numbers with 16 bits.
func IPAddress(term any) (netip.Addr, bool) {
	parts, _ := term.(Tuple)
	if len(parts) != 4 && len(parts) != 8 {
		return netip.Addr{}, false
	}
	var octets []byte
	for _, part := range parts {
		digits, _ := part.(Number)
		n, err := strconv.ParseUint(string(digits), 10, 2*len(parts))
		if err != nil {
			return netip.Addr{}, false
		}
		if len(parts) == 8 {
			octets = append(octets, byte(n>>8))
		}
		octets = append(octets, byte(n))
	}
	return netip.AddrFromSlice(octets)
}
