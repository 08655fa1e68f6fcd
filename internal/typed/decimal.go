package typed

import (
	"encoding/binary"
	"math/bits"
	"reflect"
	"strconv"

	"github.com/warrenmq/warren/broker/wire10"
)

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
