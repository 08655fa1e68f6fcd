package typed

import (
	"encoding/binary"
	"math"
	"strconv"
)

// Field is an encoded AMQP 0-9-1 field value. Reading it directly avoids the allocation that decoding it to an interface value needs.
type Field struct {
	Kind  byte   // the type tag, such as 'l' for a 64-bit integer
	Value []byte // the content, without the length prefix of a string
}

// IEEEDecimal is the Kind of an AMQP 1.0 decimal of 4, 8 or 16 bytes, for which AMQP 0-9-1 has no type tag.
const IEEEDecimal = 'e'

// Milliseconds is like the function Milliseconds.
func (f Field) Milliseconds() (int64, error) { return f.number().rounded() }

// AppendID appends the decimal text of a whole number of any numeric type, so that 17, 17.0 and "17" are one ID. For any other value, it
// returns dst unchanged and false. Text is never interpreted, so "017" and "1e3" remain IDs of their own. Neither is a floating-point number
// so large that it may have been rounded, because it could then equal a different ID.
func (f Field) AppendID(dst []byte) ([]byte, bool) {
	if f.Kind == 'S' || f.Kind == 'x' {
		return dst, false
	}
	n := f.number()
	whole, err := n.integer()
	if err != nil || (f.Kind == 'f' && math.Abs(n.float) >= 1<<24) || (f.Kind == 'd' && math.Abs(n.float) >= 1<<53) {
		return dst, false
	}
	return strconv.AppendInt(dst, whole, 10), true
}

func (f Field) number() number {
	if f.Kind == 'S' || f.Kind == 'x' {
		return fromText(string(f.Value))
	}
	if f.Kind == IEEEDecimal {
		return readIEEE(f.Value)
	}
	size := len(f.Value)
	if size == 0 || size > 8 {
		return number{err: ErrNotNumber}
	}
	var padded [8]byte
	copy(padded[8-size:], f.Value)
	word, unused := binary.BigEndian.Uint64(padded[:]), 64-8*size
	switch f.Kind {
	case 'B', 'u', 'i':
		return fromInt(int64(word))
	case 'b', 's', 'I', 'l', 'L':
		return fromInt(int64(word<<unused) >> unused)
	case 'f':
		return fromFloat(float64(math.Float32frombits(uint32(word))))
	case 'd':
		return fromFloat(math.Float64frombits(word))
	case 'D':
		return decimal091{Scale: uint8(word >> 32), Value: int32(word)}.number()
	}
	return number{err: ErrNotNumber}
}
