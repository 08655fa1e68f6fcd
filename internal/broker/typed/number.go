package typed

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"math/bits"
	"reflect"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/wire10"
)

// Integer reads a whole number. It returns ErrFraction for 1.5, and ErrRange for a number that does not fit in an int64.
func Integer(v any) (int64, error) { return read(v).integer() }

// IntegerIn is like Integer, but also requires a number from least to most. Its error for a number outside that range names both limits.
func IntegerIn(v any, least, most int64) (int64, error) {
	n, err := Integer(v)
	if err == ErrRange || (err == nil && (n < least || n > most)) {
		return 0, fmt.Errorf("%w: it must be from %d to %d", ErrRange, least, most)
	}
	return n, err
}

// Float reads a finite number that may have a fraction.
func Float(v any) (float64, error) {
	n := read(v)
	if n.err == nil || (n.err == ErrRange && !math.IsInf(n.float, 0)) {
		return n.float, nil
	}
	return 0, n.err
}

// Milliseconds reads a duration in milliseconds, which may be negative. It rounds a fraction away from zero, so that a delay never ends
// early and 0.5 does not become 0, which often has a special meaning.
func Milliseconds(v any) (int64, error) { return read(v).rounded() }

// number is the result of reading a value of any type.
type number struct {
	whole int64   // the number without its fraction
	rest  int64   // the sign of the fraction: -1, 0 or 1
	float float64 // the nearest float64; also set if err is ErrRange
	err   error
}

func (n number) integer() (int64, error) {
	switch {
	case n.err != nil:
		return 0, n.err
	case n.rest != 0:
		return 0, ErrFraction
	}
	return n.whole, nil
}

func (n number) rounded() (int64, error) {
	switch {
	case n.err != nil:
		return 0, n.err
	case (n.rest > 0 && n.whole == math.MaxInt64) || (n.rest < 0 && n.whole == math.MinInt64):
		return 0, ErrRange
	}
	return n.whole + n.rest, nil
}

func read(v any) number {
	switch v := v.(type) {
	case int8:
		return fromInt(int64(v))
	case int16:
		return fromInt(int64(v))
	case int32:
		return fromInt(int64(v))
	case int64:
		return fromInt(v)
	case int:
		return fromInt(int64(v))
	case uint8:
		return fromInt(int64(v))
	case uint16:
		return fromInt(int64(v))
	case uint32:
		return fromInt(int64(v))
	case uint64:
		if v > math.MaxInt64 {
			return number{float: float64(v), err: ErrRange}
		}
		return fromInt(int64(v))
	case float32:
		return fromFloat(float64(v))
	case float64:
		return fromFloat(v)
	case json.Number:
		return parse(string(v))
	case string:
		return fromText(v)
	case wire10.Symbol:
		return fromText(string(v))
	case []byte:
		return fromText(string(bytes.TrimSpace(v)))
	}
	return readDecimal(v)
}

func fromInt(n int64) number { return number{whole: n, float: float64(n)} }

func fromFloat(f float64) number {
	switch {
	case math.IsNaN(f):
		return number{err: ErrNotNumber}
	case f >= 1<<63 || f < -(1<<63):
		return number{float: f, err: ErrRange}
	}
	whole, fraction := math.Modf(f)
	return number{whole: int64(whole), rest: int64(cmp.Compare(fraction, 0)), float: f}
}

// fromText reads a number that a person may have typed. It refuses text such as "60.000", which means 60000 in many countries.
func fromText(text string) number {
	text = strings.TrimSpace(text)
	_, unsigned := cutSign(text)
	before, after, _ := strings.Cut(unsigned, ".")
	if len(after) == 3 && len(before) >= 1 && len(before) <= 3 && before[0] != '0' && isDigits(before) && isDigits(after) {
		return number{err: ErrAmbiguous}
	}
	return parse(text)
}

// parse reads decimal text with an optional sign, fraction and exponent. It computes the whole part from the digits, because a float64
// would round numbers above 2^53.
func parse(text string) number {
	negative, mantissa := cutSign(text)
	exponent, ok := 0, true
	if at := strings.IndexAny(mantissa, "eE"); at >= 0 {
		exponent, ok = parseExponent(mantissa[at+1:])
		mantissa = mantissa[:at]
	}
	before, after, _ := strings.Cut(mantissa, ".")
	if !ok || len(before)+len(after) == 0 || !isDigits(before) || !isDigits(after) {
		return number{err: ErrNotNumber}
	}
	var n number
	n.float, _ = strconv.ParseFloat(text, 64) // the syntax is valid, and an overflow yields an infinity
	sign, limit := int64(1), uint64(math.MaxInt64)
	if negative {
		sign, limit = -1, limit+1
	}
	var magnitude uint64
	point := len(before) + exponent
	for i := range max(len(before)+len(after), point) {
		var digit uint64
		if i < len(before) {
			digit = uint64(before[i] - '0')
		} else if i-len(before) < len(after) {
			digit = uint64(after[i-len(before)] - '0')
		}
		switch {
		case i >= point && digit != 0:
			n.rest = sign
		case i >= point:
		case magnitude > (limit-digit)/10:
			return number{float: n.float, err: ErrRange}
		default:
			magnitude = 10*magnitude + digit
		}
	}
	n.whole = sign * int64(magnitude)
	return n
}

// parseExponent accepts at most four digits, which covers decimal128 and bounds the work of parse.
func parseExponent(text string) (exponent int, ok bool) {
	if _, digits := cutSign(text); digits == "" || len(digits) > 4 || !isDigits(digits) {
		return 0, false
	}
	exponent, err := strconv.Atoi(text)
	return exponent, err == nil
}

func cutSign(text string) (negative bool, rest string) {
	if text != "" && (text[0] == '-' || text[0] == '+') {
		return text[0] == '-', text[1:]
	}
	return false, text
}

func isDigits(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
}

// decimal091 has the fields of an AMQP 0-9-1 decimal, whose value is Value / 10^Scale. Packages wire and topology each define such a type.
type decimal091 struct {
	Scale uint8
	Value int32
}

func readDecimal(v any) number {
	switch v := v.(type) {
	case wire10.Decimal32:
		return readIEEE(v[:])
	case wire10.Decimal64:
		return readIEEE(v[:])
	case wire10.Decimal128:
		return readIEEE(v[:])
	}
	value := reflect.ValueOf(v)
	if value.Kind() != reflect.Struct || !value.Type().ConvertibleTo(reflect.TypeFor[decimal091]()) {
		return number{err: ErrNotNumber}
	}
	return decimal091{uint8(value.Field(0).Uint()), int32(value.Field(1).Int())}.number()
}

func (d decimal091) number() number {
	return scaled(d.Value < 0, 0, uint64(max(int64(d.Value), -int64(d.Value))), -int(d.Scale))
}

// readIEEE reads an encoded AMQP 1.0 decimal of any width.
func readIEEE(encoded []byte) number {
	be := binary.BigEndian
	switch len(encoded) {
	case 4:
		return fromIEEE(uint64(be.Uint32(encoded)), 32, 8, 101)
	case 8:
		return fromIEEE(be.Uint64(encoded), 64, 10, 398)
	case 16:
		return fromIEEE128(be.Uint64(encoded), be.Uint64(encoded[8:]))
	}
	return number{err: ErrNotNumber}
}

// fromIEEE reads an IEEE 754 decimal32 or decimal64 in the binary integer encoding, which AMQP 1.0 uses.
func fromIEEE(word uint64, width, exponentBits, bias int) number {
	coefficientBits := width - 1 - exponentBits
	var implicit uint64
	switch head := word >> (width - 5) & 0b1111; {
	case head == 0b1111: // an infinity or NaN
		return number{err: ErrNotNumber}
	case head >= 0b1100: // the exponent starts two bits later, and the coefficient starts with the implicit bits 100
		implicit = 1 << coefficientBits
		coefficientBits -= 2
	}
	exponent := int(word>>coefficientBits&(1<<exponentBits-1)) - bias
	return scaled(word>>(width-1) == 1, 0, implicit|word&(1<<coefficientBits-1), exponent)
}

func fromIEEE128(high, low uint64) number {
	const coefficientBits, exponentBits, bias = 49, 14, 6176 // the coefficient continues in the low word
	if high>>61&0b11 == 0b11 {
		return number{err: ErrNotNumber} // an infinity, NaN or a coefficient above the format's limit
	}
	exponent := int(high>>coefficientBits&(1<<exponentBits-1)) - bias
	return scaled(high>>63 == 1, high&(1<<coefficientBits-1), low, exponent)
}

// scaled returns the 128-bit coefficient (high, low) times 10^exponent.
func scaled(negative bool, high, low uint64, exponent int) number {
	// Dropping trailing zeros keeps the text short enough to stay on the stack.
	for high != 0 || low != 0 {
		quotient, remainder := bits.Div64(high%10, low, 10)
		if remainder != 0 {
			break
		}
		high, low, exponent = high/10, quotient, exponent+1
	}
	text := make([]byte, 0, 48)
	if negative {
		text = append(text, '-')
	}
	if high != 0 {
		const split = 1e18
		var leading uint64
		leading, low = bits.Div64(high, low, split)
		text = strconv.AppendUint(text, leading, 10)
		for place := uint64(split / 10); place > max(low, 1); place /= 10 {
			text = append(text, '0')
		}
	}
	text = append(strconv.AppendUint(text, low, 10), 'e')
	return parse(string(strconv.AppendInt(text, int64(exponent), 10)))
}
