package wire10

import "math"

// Raw is one encoded value, including its AMQP constructor. An empty Raw is null. Decode is the only method that allocates. Accessors such
// as Int return false if the value is malformed or has a different type.
type Raw []byte

// Split recursively validates the first value in b. It returns that value and the rest of b.
func Split(b []byte) (v Raw, rest []byte, err error) {
	rest, e := validate(b, 0)
	if e != nil {
		return nil, nil, e
	}
	n := len(b) - len(rest)
	return b[:n:n], rest, nil
}

// content parses b, the bytes after a format code. It returns the value's content without the size prefix, and the remaining
// bytes.
func content(code byte, b []byte) (body, rest []byte, ok bool) {
	var n uint64
	switch code >> 4 {
	case 0x4:
	case 0x5, 0x6, 0x7, 0x8, 0x9:
		n = 1 << (code>>4 - 0x5)
	case 0xa, 0xc, 0xe:
		if len(b) < 1 {
			return nil, nil, false
		}
		n, b = uint64(b[0]), b[1:]
	case 0xb, 0xd, 0xf:
		if len(b) < 4 {
			return nil, nil, false
		}
		n, b = uint64(be.Uint32(b)), b[4:]
	default:
		return nil, nil, false
	}
	if n > uint64(len(b)) {
		return nil, nil, false
	}
	return b[:n:n], b[n:], true
}

// counted splits the content of a list, map or array into its count and its items.
func counted(code byte, body []byte) (count uint32, items []byte, ok bool) {
	switch {
	case code == fcList0:
		return 0, nil, true
	case code&fcWide == 0 && len(body) >= 1:
		return uint32(body[0]), body[1:], true
	case code&fcWide != 0 && len(body) >= 4:
		return be.Uint32(body), body[4:], true
	}
	return 0, nil, false
}

// cut returns the first value in b and the remaining bytes. It does not validate the contents of lists, maps and arrays.
func cut(b []byte) (v Raw, rest []byte, ok bool) {
	rest = b
	for pending := 1; pending > 0; {
		if len(rest) == 0 {
			return nil, nil, false
		}
		if rest[0] == fcDescribed {
			rest = rest[1:]
			pending++
			continue
		}
		if _, rest, ok = content(rest[0], rest[1:]); !ok {
			return nil, nil, false
		}
		pending--
	}
	n := len(b) - len(rest)
	return b[:n:n], rest, true
}

func tooDeep() *Error { return Errorf(DecodeError, "values are nested more than %d deep", MaxDepth) }

func validate(b []byte, depth int) (rest []byte, err *Error) {
	if len(b) == 0 {
		return nil, Errorf(DecodeError, "the input ends where a value is expected")
	}
	if b[0] != fcDescribed {
		return validateContent(b[0], b[1:], depth)
	}
	if depth >= MaxDepth {
		return nil, tooDeep()
	}
	if rest, err = validate(b[1:], depth+1); err != nil {
		return nil, err
	}
	return validate(rest, depth+1)
}

func validateContent(code byte, b []byte, depth int) (rest []byte, err *Error) {
	t := typeOf[code]
	if t >= TypeDescribed {
		return nil, Errorf(DecodeError, "invalid format code 0x%02x", code)
	}
	body, rest, ok := content(code, b)
	switch {
	case !ok:
		return nil, Errorf(DecodeError, "truncated %s", t)
	case code == fcBool && body[0] > 1:
		return nil, Errorf(DecodeError, "invalid boolean 0x%02x", body[0])
	case t < TypeList:
		return rest, nil
	case depth >= MaxDepth:
		return nil, tooDeep()
	}
	count, items, ok := counted(code, body)
	switch {
	case !ok:
		return nil, Errorf(DecodeError, "%s has no count", t)
	case t == TypeMap && count%2 != 0:
		return nil, Errorf(DecodeError, "map has a key without a value")
	case t == TypeArray:
		items, err = validateElements(count, items, depth+1)
	default:
		for ; count > 0 && err == nil; count-- {
			items, err = validate(items, depth+1)
		}
	}
	if err == nil && len(items) > 0 {
		err = Errorf(DecodeError, "%s has %d bytes after its last item", t, len(items))
	}
	return rest, err
}

func validateElements(count uint32, b []byte, depth int) (rest []byte, err *Error) {
	if count == 0 && len(b) == 0 {
		return nil, nil // some encoders omit the constructor of an empty array
	}
	if len(b) > 0 && b[0] == fcDescribed {
		if b, err = validate(b[1:], depth); err != nil {
			return nil, err
		}
	}
	if len(b) == 0 || typeOf[b[0]] >= TypeDescribed {
		return nil, Errorf(DecodeError, "array has no valid element constructor")
	}
	code, b := b[0], b[1:]
	if code>>4 == 0x4 {
		count = min(count, 1) // zero-width elements are all identical, and a tiny array can declare billions of them, so check only one
	}
	for ; count > 0 && err == nil; count-- {
		b, err = validateContent(code, b, depth)
	}
	return b, err
}

func unsigned(body []byte) (v uint64) {
	for _, b := range body {
		v = v<<8 | uint64(b)
	}
	return v
}

func signed(body []byte) int64 {
	shift := 64 - 8*len(body)
	return int64(unsigned(body)<<shift) >> shift
}

// Type returns the value's type.
func (r Raw) Type() Type {
	if len(r) == 0 {
		return TypeNull
	}
	return typeOf[r[0]]
}

// IsNull reports whether the value is null or absent.
func (r Raw) IsNull() bool { return len(r) == 0 || r[0] == fcNull }

// body returns the content of r if its Type is in the range [first, last].
func (r Raw) body(first, last Type) ([]byte, bool) {
	if t := r.Type(); t < first || t > last {
		return nil, false
	}
	body, _, ok := content(r[0], r[1:])
	return body, ok
}

// Bool reads a boolean.
func (r Raw) Bool() (v, ok bool) {
	body, ok := r.body(TypeBool, TypeBool)
	return ok && (r[0] == fcTrue || unsigned(body) != 0), ok
}

// Uint reads a ubyte, ushort, uint or ulong.
func (r Raw) Uint() (uint64, bool) {
	body, ok := r.body(TypeUbyte, TypeUlong)
	return unsigned(body), ok
}

// Int reads a byte, short, int or long.
func (r Raw) Int() (int64, bool) {
	body, ok := r.body(TypeByte, TypeLong)
	return signed(body), ok
}

// Float reads a float or double.
func (r Raw) Float() (float64, bool) {
	body, ok := r.body(TypeFloat, TypeDouble)
	if len(body) == 4 {
		return float64(math.Float32frombits(be.Uint32(body))), ok
	}
	return math.Float64frombits(unsigned(body)), ok
}

// Timestamp reads a timestamp.
func (r Raw) Timestamp() (Timestamp, bool) {
	body, ok := r.body(TypeTimestamp, TypeTimestamp)
	return Timestamp(unsigned(body)), ok
}

// UUID reads a UUID.
func (r Raw) UUID() (v UUID, ok bool) {
	body, ok := r.body(TypeUUID, TypeUUID)
	copy(v[:], body)
	return v, ok
}

// Char reads a char.
func (r Raw) Char() (Char, bool) {
	body, ok := r.body(TypeChar, TypeChar)
	return Char(unsigned(body)), ok
}

// Bytes returns the content of a binary, string or symbol, without copying.
func (r Raw) Bytes() ([]byte, bool) { return r.body(TypeBinary, TypeSymbol) }

// Text returns the content of a string or symbol, without copying.
func (r Raw) Text() ([]byte, bool) { return r.body(TypeString, TypeSymbol) }

// Described returns the two parts of a described value.
func (r Raw) Described() (descriptor, value Raw, ok bool) {
	if r.Type() != TypeDescribed {
		return nil, nil, false
	}
	descriptor, rest, ok := cut(r[1:])
	if !ok {
		return nil, nil, false
	}
	value, _, ok = cut(rest)
	return descriptor, value, ok
}

// Decode converts r to a Go value, like DecodeValue.
func (r Raw) Decode() (any, error) {
	if len(r) == 0 {
		return nil, nil
	}
	v, _, err := DecodeValue(r)
	return v, err
}

// List returns an iterator over the items of r. If r is not a list, the iterator is empty.
func (r Raw) List() Iter { return r.items(TypeList) }

// Map returns an iterator over the entries of r. If r is not a map, the iterator is empty.
func (r Raw) Map() MapIter { return MapIter{r.items(TypeMap)} }

func (r Raw) items(t Type) Iter {
	body, ok := r.body(t, t)
	if !ok {
		return Iter{}
	}
	count, items, _ := counted(r[0], body)
	return Iter{items, int(min(count, uint32(len(items))))}
}

// Lookup returns the first value for key in the map r. It matches both symbol keys and string keys.
func (r Raw) Lookup(key string) (Raw, bool) {
	entries := r.Map()
	for k, v, ok := entries.Next(); ok; k, v, ok = entries.Next() {
		if text, ok := k.Text(); ok && string(text) == key {
			return v, true
		}
	}
	return nil, false
}

// Iter iterates over a list in place. It stops early at malformed bytes. Values returned by Split or ScanMessage are always
// well formed.
type Iter struct {
	rest []byte
	left int
}

// Len returns the number of items left.
func (it *Iter) Len() int { return it.left }

// Next returns the next item.
func (it *Iter) Next() (Raw, bool) {
	if it.left == 0 {
		return nil, false
	}
	v, rest, ok := cut(it.rest)
	if !ok {
		it.left = 0
		return nil, false
	}
	it.rest = rest
	it.left--
	return v, true
}

// MapIter iterates over a map in place.
type MapIter struct{ items Iter }

// Len returns the number of entries left.
func (it *MapIter) Len() int { return it.items.left / 2 }

// Next returns the next entry.
func (it *MapIter) Next() (key, value Raw, ok bool) {
	key, _ = it.items.Next()
	value, ok = it.items.Next()
	return key, value, ok
}
