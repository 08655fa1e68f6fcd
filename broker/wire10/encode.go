package wire10

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/warrenmq/warren/internal/xslices"
)

var be = binary.BigEndian

// AppendNull appends a null. Like every Append function, it uses the shortest encoding.
func AppendNull(dst []byte) []byte { return append(dst, fcNull) }

// AppendBool appends a boolean.
func AppendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, fcTrue)
	}
	return append(dst, fcFalse)
}

// AppendUbyte appends a ubyte.
func AppendUbyte(dst []byte, v uint8) []byte { return append(dst, fcUbyte, v) }

// AppendUshort appends a ushort.
func AppendUshort(dst []byte, v uint16) []byte { return be.AppendUint16(append(dst, fcUshort), v) }

// AppendUint appends a uint.
func AppendUint(dst []byte, v uint32) []byte {
	switch {
	case v == 0:
		return append(dst, fcUint0)
	case v <= math.MaxUint8:
		return append(dst, fcSmallUint, byte(v))
	}
	return be.AppendUint32(append(dst, fcUint), v)
}

// AppendUlong appends a ulong.
func AppendUlong(dst []byte, v uint64) []byte {
	switch {
	case v == 0:
		return append(dst, fcUlong0)
	case v <= math.MaxUint8:
		return append(dst, fcSmallUlong, byte(v))
	}
	return be.AppendUint64(append(dst, fcUlong), v)
}

// AppendByte appends a signed byte.
func AppendByte(dst []byte, v int8) []byte { return append(dst, fcByte, byte(v)) }

// AppendShort appends a short.
func AppendShort(dst []byte, v int16) []byte { return be.AppendUint16(append(dst, fcShort), uint16(v)) }

// AppendInt appends an int.
func AppendInt(dst []byte, v int32) []byte {
	if v == int32(int8(v)) {
		return append(dst, fcSmallInt, byte(v))
	}
	return be.AppendUint32(append(dst, fcInt), uint32(v))
}

// AppendLong appends a long.
func AppendLong(dst []byte, v int64) []byte {
	if v == int64(int8(v)) {
		return append(dst, fcSmallLong, byte(v))
	}
	return be.AppendUint64(append(dst, fcLong), uint64(v))
}

// AppendFloat appends a float.
func AppendFloat(dst []byte, v float32) []byte {
	return be.AppendUint32(append(dst, fcFloat), math.Float32bits(v))
}

// AppendDouble appends a double.
func AppendDouble(dst []byte, v float64) []byte {
	return be.AppendUint64(append(dst, fcDouble), math.Float64bits(v))
}

// AppendTimestamp appends a timestamp.
func AppendTimestamp(dst []byte, v Timestamp) []byte {
	return be.AppendUint64(append(dst, fcTimestamp), uint64(v))
}

// AppendUUID appends a UUID.
func AppendUUID(dst []byte, v UUID) []byte { return append(append(dst, fcUUID), v[:]...) }

// AppendBinary appends a binary.
func AppendBinary[T ~string | ~[]byte](dst []byte, v T) []byte {
	return append(appendSize(dst, fcBinary8, len(v)), v...)
}

// AppendString appends a string.
func AppendString[T ~string | ~[]byte](dst []byte, v T) []byte {
	return append(appendSize(dst, fcString8, len(v)), v...)
}

// AppendSymbol appends a symbol.
func AppendSymbol[T ~string | ~[]byte](dst []byte, v T) []byte {
	return append(appendSize(dst, fcSymbol8, len(v)), v...)
}

// AppendBinaryHeader appends the constructor and size prefix for an n-byte binary value.
func AppendBinaryHeader(dst []byte, n int) []byte { return appendSize(dst, fcBinary8, n) }

func appendSize(dst []byte, narrow byte, n int) []byte {
	if n <= math.MaxUint8 {
		return append(dst, narrow, byte(n))
	}
	return be.AppendUint32(append(dst, narrow|fcWide), uint32(n))
}

// AppendDescriptor begins a described value. The caller appends the value.
func AppendDescriptor(dst []byte, code uint64) []byte {
	return AppendUlong(append(dst, fcDescribed), code)
}

// wideHeader is the combined length of a format code, a four-byte size and a four-byte count.
const wideHeader = 9

// BeginList begins a list. The caller appends the items and passes mark to EndList.
func BeginList(dst []byte) (out []byte, mark int) { return beginCompound(dst, fcList32) }

// EndList completes a list begun with BeginList. It may shorten the list's header, which moves the items within dst.
func EndList(dst []byte, mark, count int) []byte {
	if count == 0 {
		return append(dst[:mark], fcList0)
	}
	return endCompound(dst, mark, count)
}

// BeginMap begins a map. The caller appends keys and values and passes mark to EndMap.
func BeginMap(dst []byte) (out []byte, mark int) { return beginCompound(dst, fcMap32) }

// EndMap completes a map begun with BeginMap. It may shorten the map's header, which moves the entries within dst.
func EndMap(dst []byte, mark, pairs int) []byte { return endCompound(dst, mark, 2*pairs) }

func beginCompound(dst []byte, wide byte) ([]byte, int) {
	return append(dst, wide, 0, 0, 0, 0, 0, 0, 0, 0), len(dst)
}

func endCompound(dst []byte, mark, count int) []byte {
	items := dst[mark+wideHeader:]
	if len(items) < math.MaxUint8 && count <= math.MaxUint8 {
		return append(append(dst[:mark], dst[mark]&^fcWide, byte(len(items)+1), byte(count)), items...)
	}
	be.PutUint32(dst[mark+1:], uint32(len(items)+4))
	be.PutUint32(dst[mark+5:], uint32(count))
	return dst
}

// AppendValue encodes v and appends it to dst. It accepts every type that DecodeValue returns. It also accepts int (encoded as a long),
// []Symbol (encoded as an array), Raw and this package's composite types. It panics on any other Go type.
func AppendValue(dst []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return AppendNull(dst)
	case bool:
		return AppendBool(dst, v)
	case uint8:
		return AppendUbyte(dst, v)
	case uint16:
		return AppendUshort(dst, v)
	case uint32:
		return AppendUint(dst, v)
	case uint64:
		return AppendUlong(dst, v)
	case int8:
		return AppendByte(dst, v)
	case int16:
		return AppendShort(dst, v)
	case int32:
		return AppendInt(dst, v)
	case int64:
		return AppendLong(dst, v)
	case int:
		return AppendLong(dst, int64(v))
	case float32:
		return AppendFloat(dst, v)
	case float64:
		return AppendDouble(dst, v)
	case Decimal32:
		return append(append(dst, fcDecimal32), v[:]...)
	case Decimal64:
		return append(append(dst, fcDecimal64), v[:]...)
	case Decimal128:
		return append(append(dst, fcDecimal128), v[:]...)
	case Char:
		return be.AppendUint32(append(dst, fcChar), uint32(v))
	case Timestamp:
		return AppendTimestamp(dst, v)
	case UUID:
		return AppendUUID(dst, v)
	case []byte:
		return AppendBinary(dst, v)
	case string:
		return AppendString(dst, v)
	case Symbol:
		return AppendSymbol(dst, v)
	case []Symbol:
		return appendSymbols(dst, v)
	case List:
		dst, mark := BeginList(dst)
		for _, item := range v {
			dst = AppendValue(dst, item)
		}
		return EndList(dst, mark, len(v))
	case Map:
		return appendMap(dst, v)
	case Array:
		return appendArray(dst, v)
	case Described:
		return AppendValue(AppendValue(append(dst, fcDescribed), v.Descriptor), v.Value)
	case Raw:
		if len(v) == 0 {
			return AppendNull(dst)
		}
		return append(dst, v...)
	case interface{ Append([]byte) []byte }:
		return v.Append(dst)
	}
	panic(fmt.Sprintf("wire10: cannot encode a %T", v))
}

func appendMap(dst []byte, m Map) []byte {
	dst, mark := BeginMap(dst)
	for _, e := range m {
		dst = AppendValue(AppendValue(dst, e.Key), e.Value)
	}
	return EndMap(dst, mark, len(m))
}

func appendSymbols(dst []byte, symbols []Symbol) []byte {
	return appendArray(dst, Array{Type: TypeSymbol, Items: xslices.Map(symbols, func(s Symbol) any { return s })})
}

func appendArray(dst []byte, a Array) []byte {
	dst, mark := beginCompound(dst, fcArray32)
	if a.Descriptor != nil {
		dst = AppendValue(append(dst, fcDescribed), a.Descriptor)
	}
	dst = append(dst, types[a.Type].codes[0])
	for _, item := range a.Items {
		start := len(dst)
		dst = AppendValue(dst, item)
		if t := typeOf[dst[start]]; t != a.Type || t == TypeDescribed {
			panic(fmt.Sprintf("wire10: a %T in an array of %s", item, a.Type))
		}
		dst = widen(dst, start)
	}
	return endCompound(dst, mark, len(a.Items))
}

// widen re-encodes the value at dst[start:] as an array element. All elements share the array's format code, so widen drops the value's own
// code and uses the widest encoding of its type.
func widen(dst []byte, start int) []byte {
	v := Raw(dst[start:])
	switch code := v[0]; code {
	case fcTrue:
		return append(dst[:start], 1)
	case fcFalse:
		return append(dst[:start], 0)
	case fcUint0, fcSmallUint:
		return be.AppendUint32(dst[:start], uint32(unsigned(v[1:])))
	case fcUlong0, fcSmallUlong:
		return be.AppendUint64(dst[:start], unsigned(v[1:]))
	case fcSmallInt:
		return be.AppendUint32(dst[:start], uint32(signed(v[1:])))
	case fcSmallLong:
		return be.AppendUint64(dst[:start], uint64(signed(v[1:])))
	case fcList0:
		return append(dst[:start], 0, 0, 0, 4, 0, 0, 0, 0)
	case fcBinary8, fcString8, fcSymbol8:
		return slices.Replace(dst, start, start+2, 0, 0, 0, v[1])
	case fcList8, fcMap8, fcArray8:
		size := int(v[1]) + 3
		return slices.Replace(dst, start, start+3, 0, 0, byte(size>>8), byte(size), 0, 0, 0, v[2])
	}
	return slices.Delete(dst, start, start+1)
}
