package wire10

import "fmt"

const (
	// MaxDepth is the maximum nesting depth of lists, maps, arrays and described values.
	MaxDepth = 64
	// MaxElements is the maximum number of values allocated by one decoding call. A second cap, len(input)+256, protects against tiny
	// arrays that declare a huge count of zero-width elements, such as nulls. Neither cap applies to in-place reads through Raw.
	MaxElements = 65536
)

// These AMQP types have no direct Go equivalent. All other AMQP types map to nil, bool, a sized integer, a float, string or []byte.
type (
	// Symbol is an ASCII name from a constrained domain.
	Symbol string
	// Char is a Unicode code point.
	Char rune
	// Timestamp is a time in milliseconds since the Unix epoch.
	Timestamp int64
	// UUID is an RFC 4122 identifier.
	UUID [16]byte
	// Decimal32 is an IEEE 754 decimal32, kept as encoded.
	Decimal32 [4]byte
	// Decimal64 is an IEEE 754 decimal64, kept as encoded.
	Decimal64 [8]byte
	// Decimal128 is an IEEE 754 decimal128, kept as encoded.
	Decimal128 [16]byte
	// List is a sequence of values of any types.
	List []any
	// Map is an ordered map. In a composite type, a nil Map means that the field is absent.
	Map []Entry
)

func (u UUID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}

// Entry is one pair of a Map.
type Entry struct{ Key, Value any }

// Get returns the first value for key. It matches both symbol keys and string keys.
func (m Map) Get(key string) (any, bool) {
	for _, e := range m {
		if e.Key == Symbol(key) || e.Key == key {
			return e.Value, true
		}
	}
	return nil, false
}

// Array is a sequence of values of one type.
type Array struct {
	Type       Type // the element type; never TypeDescribed
	Descriptor any  // descriptor shared by all items, or nil
	Items      []any
}

// Described is a value with a descriptor. The descriptor is normally a uint64 or a Symbol.
type Described struct{ Descriptor, Value any }

// Is reports whether the descriptor is the given code or name.
func (d Described) Is(code uint64, name Symbol) bool {
	return d.Descriptor == code || d.Descriptor == name
}

// Optional is a field that may be absent and has no default.
type Optional[T any] struct {
	Value T
	Set   bool
}

// Some returns an Optional that is present and holds v.
func Some[T any](v T) Optional[T] { return Optional[T]{v, true} }

// Or returns the value, or def if the field is absent.
func (o Optional[T]) Or(def T) T {
	if o.Set {
		return o.Value
	}
	return def
}

// Type identifies an AMQP type. One type can have several encodings.
type Type uint8

// The AMQP types.
const (
	TypeNull Type = iota
	TypeBool
	TypeUbyte
	TypeUshort
	TypeUint
	TypeUlong
	TypeByte
	TypeShort
	TypeInt
	TypeLong
	TypeFloat
	TypeDouble
	TypeDecimal32
	TypeDecimal64
	TypeDecimal128
	TypeChar
	TypeTimestamp
	TypeUUID
	TypeBinary
	TypeString
	TypeSymbol
	TypeList
	TypeMap
	TypeArray
	TypeDescribed
	typeInvalid
)

// types has each type's name and format codes. The first code can encode every value of the type.
var types = [typeInvalid]struct {
	name  string
	codes []byte
}{
	TypeNull:       {"null", []byte{fcNull}},
	TypeBool:       {"boolean", []byte{fcBool, fcTrue, fcFalse}},
	TypeUbyte:      {"ubyte", []byte{fcUbyte}},
	TypeUshort:     {"ushort", []byte{fcUshort}},
	TypeUint:       {"uint", []byte{fcUint, fcSmallUint, fcUint0}},
	TypeUlong:      {"ulong", []byte{fcUlong, fcSmallUlong, fcUlong0}},
	TypeByte:       {"byte", []byte{fcByte}},
	TypeShort:      {"short", []byte{fcShort}},
	TypeInt:        {"int", []byte{fcInt, fcSmallInt}},
	TypeLong:       {"long", []byte{fcLong, fcSmallLong}},
	TypeFloat:      {"float", []byte{fcFloat}},
	TypeDouble:     {"double", []byte{fcDouble}},
	TypeDecimal32:  {"decimal32", []byte{fcDecimal32}},
	TypeDecimal64:  {"decimal64", []byte{fcDecimal64}},
	TypeDecimal128: {"decimal128", []byte{fcDecimal128}},
	TypeChar:       {"char", []byte{fcChar}},
	TypeTimestamp:  {"timestamp", []byte{fcTimestamp}},
	TypeUUID:       {"uuid", []byte{fcUUID}},
	TypeBinary:     {"binary", []byte{fcBinary32, fcBinary8}},
	TypeString:     {"string", []byte{fcString32, fcString8}},
	TypeSymbol:     {"symbol", []byte{fcSymbol32, fcSymbol8}},
	TypeList:       {"list", []byte{fcList32, fcList8, fcList0}},
	TypeMap:        {"map", []byte{fcMap32, fcMap8}},
	TypeArray:      {"array", []byte{fcArray32, fcArray8}},
	TypeDescribed:  {"described", []byte{fcDescribed}},
}

func (t Type) String() string {
	if t >= typeInvalid {
		return "invalid"
	}
	return types[t].name
}

// typeOf maps a format code to its type.
var typeOf = func() (table [256]Type) {
	for code := range table {
		table[code] = typeInvalid
	}
	for t, info := range types {
		for _, code := range info.codes {
			table[code] = Type(t)
		}
	}
	return table
}()

// Format codes. The high four bits give the width of a fixed-size value, or the width of the size prefix.
const (
	fcDescribed  = 0x00
	fcNull       = 0x40
	fcTrue       = 0x41
	fcFalse      = 0x42
	fcUint0      = 0x43
	fcUlong0     = 0x44
	fcList0      = 0x45
	fcUbyte      = 0x50
	fcByte       = 0x51
	fcSmallUint  = 0x52
	fcSmallUlong = 0x53
	fcSmallInt   = 0x54
	fcSmallLong  = 0x55
	fcBool       = 0x56
	fcUshort     = 0x60
	fcShort      = 0x61
	fcUint       = 0x70
	fcInt        = 0x71
	fcFloat      = 0x72
	fcChar       = 0x73
	fcDecimal32  = 0x74
	fcUlong      = 0x80
	fcLong       = 0x81
	fcDouble     = 0x82
	fcTimestamp  = 0x83
	fcDecimal64  = 0x84
	fcDecimal128 = 0x94
	fcUUID       = 0x98
	fcBinary8    = 0xa0
	fcString8    = 0xa1
	fcSymbol8    = 0xa3
	fcBinary32   = 0xb0
	fcString32   = 0xb1
	fcSymbol32   = 0xb3
	fcList8      = 0xc0
	fcMap8       = 0xc1
	fcList32     = 0xd0
	fcMap32      = 0xd1
	fcArray8     = 0xe0
	fcArray32    = 0xf0

	fcWide = 0x10 // bit that switches a format code from a 1-byte to a 4-byte size prefix
)
