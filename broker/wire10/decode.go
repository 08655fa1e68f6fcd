package wire10

import "math"

// DecodeValue decodes the first value in b into a Go value, copying all data. It also returns the remaining bytes.
func DecodeValue(b []byte) (v any, rest []byte, err error) {
	raw, rest, err := Split(b)
	if err != nil {
		return nil, nil, err
	}
	c := newCopier(len(raw))
	if v, _ = c.value(raw); c.err != nil {
		return nil, nil, c.err
	}
	return v, rest, nil
}

// copier decodes validated bytes into Go values. A budget limits the number of decoded elements.
type copier struct {
	budget uint32
	err    *Error // the first failure
}

func newCopier(inputSize int) copier { return copier{budget: uint32(min(inputSize+256, MaxElements))} }

func (c *copier) fail(condition Symbol, format string, args ...any) {
	if c.err == nil {
		c.err = Errorf(condition, format, args...)
	}
}

// reserve deducts count from the element budget. It returns 0 if the budget is too small.
func (c *copier) reserve(count uint32) uint32 {
	if count > c.budget {
		c.fail(DecodeError, "a value has too many elements: %d, with room for %d", count, c.budget)
		return 0
	}
	c.budget -= count
	return count
}

func (c *copier) value(b []byte) (v any, rest []byte) {
	if b[0] != fcDescribed {
		return c.content(b[0], b[1:])
	}
	c.reserve(1)
	var d Described
	d.Descriptor, rest = c.value(b[1:])
	d.Value, rest = c.value(rest)
	return d, rest
}

func (c *copier) content(code byte, b []byte) (v any, rest []byte) {
	body, rest, _ := content(code, b)
	if c.err != nil {
		return nil, rest
	}
	t := typeOf[code]
	if t < TypeList {
		return scalar(code, body), rest
	}
	count, items, _ := counted(code, body)
	count = c.reserve(count)
	switch t {
	case TypeList:
		list := make(List, count)
		for i := range list {
			list[i], items = c.value(items)
		}
		return list, rest
	case TypeMap:
		m := make(Map, count/2)
		for i := range m {
			m[i].Key, items = c.value(items)
			m[i].Value, items = c.value(items)
		}
		return m, rest
	}
	return c.array(count, items), rest
}

func (c *copier) array(count uint32, b []byte) Array {
	a := Array{Items: make([]any, count)}
	if len(b) == 0 {
		return a
	}
	if b[0] == fcDescribed {
		a.Descriptor, b = c.value(b[1:])
	}
	code, b := b[0], b[1:]
	a.Type = typeOf[code]
	for i := range a.Items {
		a.Items[i], b = c.content(code, b)
	}
	return a
}

func scalar(code byte, body []byte) any {
	switch typeOf[code] {
	case TypeBool:
		return code == fcTrue || unsigned(body) != 0
	case TypeUbyte:
		return body[0]
	case TypeUshort:
		return uint16(unsigned(body))
	case TypeUint:
		return uint32(unsigned(body))
	case TypeUlong:
		return unsigned(body)
	case TypeByte:
		return int8(body[0])
	case TypeShort:
		return int16(signed(body))
	case TypeInt:
		return int32(signed(body))
	case TypeLong:
		return signed(body)
	case TypeFloat:
		return math.Float32frombits(be.Uint32(body))
	case TypeDouble:
		return math.Float64frombits(be.Uint64(body))
	case TypeDecimal32:
		return Decimal32(body)
	case TypeDecimal64:
		return Decimal64(body)
	case TypeDecimal128:
		return Decimal128(body)
	case TypeChar:
		return Char(signed(body))
	case TypeTimestamp:
		return Timestamp(signed(body))
	case TypeUUID:
		return UUID(body)
	case TypeBinary:
		return append([]byte{}, body...)
	case TypeString:
		return string(body)
	case TypeSymbol:
		return Symbol(body)
	}
	return nil
}
