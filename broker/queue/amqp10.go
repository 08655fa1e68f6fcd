package queue

import (
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/typed"
)

// ExtensionAMQP10 marks a message published over AMQP 1.0. It requires level 3. Package format10 encodes the value as:
//
//	form of the body u8, four lengths uv, annotations, properties, application properties, data prefix, footer
//
// The annotations are an encoded map. The properties and application properties are encoded sections.
const ExtensionAMQP10 ExtensionTag = 7

// AMQP10 splits the value of ExtensionAMQP10 into its five parts. An empty part is nil.
func (e Extensions) AMQP10() (form uint8, parts [5][]byte, ok bool) {
	value, ok := e.Get(ExtensionAMQP10)
	if !ok {
		return 0, parts, false
	}
	r := newReader(value)
	form = r.Byte()
	for i, size := range [...]uint64{r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()} {
		if size > 0 {
			parts[i] = r.Take(size)
		}
	}
	if r.Len() > 0 {
		parts[4] = r.Rest()
	}
	return form, parts, !r.Failed()
}

// Without returns a copy of e with the given tag removed.
func (e Extensions) Without(tag ExtensionTag) (others Extensions) {
	for r := newReader(e); r.Len() > 0; {
		if t, value := r.extension(); t != tag && !r.Failed() {
			others = others.Append(t, value)
		}
	}
	return slices.Clip(others)
}

// The rest of this file reads deduplication IDs from AMQP 1.0 messages. Replicas on different versions must get the same results, so this
// code avoids the AMQP codec, which may change (see message_id.go). IDs are converted to AMQP 0-9-1 values, so that duplicates are detected
// across the two protocols.

// readMessageID10 reads the deduplication ID from the named annotation or application property. It falls back to the message-id property.
func readMessageID10(parts *[5][]byte, header string, at uint64) (id messageID) {
	if header == "" {
		header = DeduplicationHeader
	}
	for i, entries := range [...]reader{elements10(parts[0]), elements10(parts[2])} {
		for entries.Len() > 0 {
			switch name, v := entries.value10(), entries.value10(); {
			case entries.Failed():
			case !id.found && string(name.data) == header && (i > 0 || strings.HasPrefix(header, "x-")):
				id.setID(v.fieldAt(at), at)
			case id.ttl == 0 && string(name.data) == ttlHeader:
				id.ttl = v.fieldAt(at).ttl(at)
			}
		}
	}
	if properties := elements10(parts[1]); !id.found && len(properties.Rest()) > 0 {
		f := properties.value10().field()
		if n, ok := f.integer(); ok {
			f = headerField{'S', strconv.AppendUint(nil, uint64(n), 10)}
		}
		id.digest, id.found = f.digest()
	}
	return id
}

// value10 is an AMQP 1.0 value without its descriptors and its size.
type value10 struct {
	code byte
	data []byte
}

func (r *reader) value10() (v value10) {
	for pending := 1; pending > 0 && !r.Failed(); pending-- {
		var size uint64
		v.code = r.Byte()
		switch v.code >> 4 {
		case 0: // a described type, which consists of two more values: the descriptor and the value itself
			pending += 2
		case 4:
		case 5, 6, 7, 8, 9:
			size = 1 << (v.code>>4 - 5)
		case 0xa, 0xc, 0xe:
			size = r.bigEndian(1)
		case 0xb, 0xd, 0xf:
			size = r.bigEndian(4)
		default:
			r.Fail()
		}
		v.data = r.Take(size)
	}
	return v
}

// elements10 returns a reader of the elements of an encoded list or map.
func elements10(encoded []byte) reader {
	outer := newReader(encoded)
	v := outer.value10()
	r := newReader(v.data)
	switch v.code {
	case 0xc0, 0xc1:
		r.Take(1)
	case 0xd0, 0xd1:
		r.Take(4)
	default:
		return reader{}
	}
	return r
}

// fieldAt is like field. From level 4, it also converts a decimal, and keeps a ulong of 2^63 or more apart from the negative numbers.
func (v value10) fieldAt(at uint64) headerField {
	switch {
	case at < level.Fourth:
	case v.code == 0x74 || v.code == 0x84 || v.code == 0x94:
		return headerField{typed.IEEEDecimal, v.data}
	case v.code == 0x80 && len(v.data) == 8 && v.data[0] >= 0x80:
		return headerField{'S', strconv.AppendUint(nil, binary.BigEndian.Uint64(v.data), 10)}
	}
	return v.field()
}

// field converts a scalar value to its AMQP 0-9-1 equivalent. Other values yield an empty field, which is not a valid ID.
func (v value10) field() headerField {
	switch v.code {
	case 0x41:
		return headerField{'t', []byte{1}}
	case 0x42:
		return headerField{'t', []byte{0}}
	case 0x56:
		return headerField{'t', v.data}
	case 0x43, 0x44: // uint0, ulong0
		return headerField{'B', []byte{0}}
	case 0x50, 0x52, 0x53, 0x60, 0x70: // unsigned integers; 'i' serves for all widths, because headerField.integer uses the data's length
		return headerField{'i', v.data}
	case 0x51, 0x54, 0x55, 0x61, 0x71, 0x80, 0x81:
		return headerField{'l', v.data}
	case 0x72:
		return headerField{'f', v.data}
	case 0x82:
		if len(v.data) == 8 {
			return headerField{'d', v.data}
		}
	case 0x83: // timestamp; keep the milliseconds, so that IDs within one second stay distinct
		return headerField{'m', v.data}
	case 0xa0, 0xa1, 0xa3, 0xb0, 0xb1, 0xb3:
		return headerField{'S', v.data}
	case 0x73:
		if len(v.data) == 4 {
			return headerField{'S', []byte(string(rune(binary.BigEndian.Uint32(v.data))))}
		}
	case 0x98:
		if h := hex.EncodeToString(v.data); len(h) == 32 {
			return headerField{'S', []byte("urn:uuid:" + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:])}
		}
	}
	return headerField{}
}
