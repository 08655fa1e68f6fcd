package messages

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/wire10"
)

const (
	// encodedBodyType is the "type" property of a message whose payload consists of encoded AMQP 1.0 sections.
	encodedBodyType = "amqp-1.0"
	// decodedBytesMax limits the text of one decoded body. A page also ends once its texts have reached this size.
	decodedBytesMax = 512 << 10
)

// decodedBody is the readable form of an AMQP 1.0 value or sequence body.
type decodedBody struct {
	Type      string `json:"type"` // the AMQP type of the value, or "sequence"
	Text      string `json:"text"`
	Encoding  string `json:"encoding"` // "string", "base64" or "json"
	Truncated bool   `json:"truncated"`
}

func (d *decodedBody) size() int {
	if d == nil {
		return 0
	}
	return len(d.Text)
}

// decodeBody decodes body sections, or their beginning if truncated is set. It returns nil if they are invalid, which is possible because
// an AMQP 0-9-1 publisher can set any type property.
func decodeBody(sections []byte, truncated bool) *decodedBody {
	code, value := openSection(sections)
	if len(value) == 0 {
		return nil
	}
	d := &decodedBody{Type: wire10.Raw(value).Type().String(), Encoding: "json"}
	w := jsonWriter{truncated: truncated}
	whole := true
	switch text, isText := textOf(value); {
	case code == wire10.CodeSequence:
		d.Type, whole = "sequence", w.sequences(sections)
	case isText:
		_, rest, err := wire10.Split(value)
		if !truncated && (err != nil || len(rest) > 0) {
			return nil
		}
		d.setText(text, truncated)
		return d
	default:
		var rest []byte
		rest, whole = w.encoded(value, 0)
		whole = whole && len(rest) == 0
	}
	if !whole && (!truncated || w.Len() == 0) {
		return nil
	}
	d.Truncated = truncated || w.Len() > decodedBytesMax
	d.Text = string(api.WholeCharacters(w.Bytes()[:min(w.Len(), decodedBytesMax)]))
	return d
}

func (d *decodedBody) setText(text []byte, truncated bool) {
	d.Truncated = truncated || len(text) > decodedBytesMax
	text = text[:min(len(text), decodedBytesMax)]
	characters := text
	if d.Truncated {
		characters = api.WholeCharacters(text)
	}
	if utf8.Valid(characters) {
		d.Text, d.Encoding = string(characters), "string"
	} else {
		d.Text, d.Encoding = base64.StdEncoding.EncodeToString(text), "base64"
	}
}

// openSection returns the code of a value or sequence section, and all bytes after its descriptor. For anything else, it returns no bytes.
func openSection(b []byte) (code uint64, value []byte) {
	if len(b) == 0 || wire10.Raw(b).Type() != wire10.TypeDescribed {
		return 0, nil
	}
	descriptor, value, err := wire10.Split(b[1:])
	if err != nil {
		return 0, nil
	}
	code, _ = descriptor.Uint()
	switch name, _ := descriptor.Text(); {
	case code == wire10.CodeValue || string(name) == "amqp:amqp-value:*":
		return wire10.CodeValue, value
	case code == wire10.CodeSequence || string(name) == "amqp:amqp-sequence:list":
		return wire10.CodeSequence, value
	}
	return 0, nil
}

// afterHeader skips a format code and the given number of size and count fields.
func afterHeader(b []byte, fields int) []byte {
	const wide = 0x10 // the bit of a format code that selects four-byte fields
	width := 1
	if b[0]&wide != 0 {
		width = 4
	}
	return b[min(1+fields*width, len(b)):]
}

// textOf returns the content of a string, a symbol or a binary value, which may be truncated.
func textOf(b []byte) (text []byte, ok bool) {
	t := wire10.Raw(b).Type()
	return afterHeader(b, 1), t == wire10.TypeString || t == wire10.TypeSymbol || t == wire10.TypeBinary
}

// jsonWriter writes AMQP values as JSON. It keeps the order of map entries and all digits of integers. It stops soon after decodedBytesMax.
type jsonWriter struct {
	bytes.Buffer
	truncated bool // the input may end inside a value
}

// sequences writes a list that has one list per section.
func (w *jsonWriter) sequences(sections []byte) (whole bool) {
	for separator := "["; len(sections) > 0 && w.Len() <= decodedBytesMax; separator = "," {
		code, value := openSection(sections)
		if code != wire10.CodeSequence || len(value) == 0 {
			return false
		}
		w.WriteString(separator)
		if sections, whole = w.encoded(value, 0); !whole {
			return false
		}
	}
	w.WriteByte(']')
	return true
}

// encoded writes the first value of b, which must not be empty. If b ends inside the value, it writes the beginning.
func (w *jsonWriter) encoded(b []byte, depth int) (rest []byte, whole bool) {
	v, rest, err := wire10.DecodeValue(b)
	if err == nil {
		w.value(v)
		return rest, true
	}
	if !w.truncated || depth == wire10.MaxDepth {
		return nil, false
	}
	switch wire10.Raw(b).Type() {
	case wire10.TypeString, wire10.TypeSymbol:
		w.quote(string(api.WholeCharacters(afterHeader(b, 1))))
		w.Truncate(w.Len() - len(`"`))
	case wire10.TypeList:
		w.WriteByte('[')
		w.truncatedItems(afterHeader(b, 2), ",,", depth)
	case wire10.TypeMap:
		w.WriteByte('{')
		w.truncatedItems(afterHeader(b, 2), ":,", depth)
	}
	return nil, false
}

// truncatedItems writes the beginning of a list or a map. The two separators alternate.
func (w *jsonWriter) truncatedItems(items []byte, separators string, depth int) {
	for i := 0; len(items) > 0 && w.Len() <= decodedBytesMax; i++ {
		if i > 0 {
			w.WriteByte(separators[(i-1)%2])
		}
		items, _ = w.encoded(items, depth+1)
	}
}

func (w *jsonWriter) value(v any) {
	if w.Len() > decodedBytesMax {
		return
	}
	switch v := v.(type) {
	case wire10.List:
		w.list(v)
	case wire10.Array:
		w.list(v.Items)
	case wire10.Map:
		w.object(v)
	case wire10.Described:
		w.object(wire10.Map{{Key: "descriptor", Value: v.Descriptor}, {Key: "value", Value: v.Value}})
	default:
		text, quoted := scalarText(v)
		if quoted {
			w.quote(text)
		} else {
			w.WriteString(text)
		}
	}
}

func (w *jsonWriter) list(items []any) {
	w.WriteByte('[')
	for i, item := range items {
		if i > 0 {
			w.WriteByte(',')
		}
		w.value(item)
	}
	w.WriteByte(']')
}

func (w *jsonWriter) object(m wire10.Map) {
	w.WriteByte('{')
	for i := 0; i < len(m) && w.Len() <= decodedBytesMax; i++ {
		if i > 0 {
			w.WriteByte(',')
		}
		key, _ := scalarText(m[i].Key)
		w.quote(key)
		w.WriteByte(':')
		w.value(m[i].Value)
	}
	w.WriteByte('}')
}

func (w *jsonWriter) quote(text string) {
	quoted, _ := encodeJSON(text[:min(len(text), decodedBytesMax)]) // encoding a string cannot fail
	w.Write(quoted)
}

// scalarText formats a value, and reports whether JSON needs it in quotes. A compound value, which is a valid map key, gets Go's format.
func scalarText(v any) (text string, quoted bool) {
	switch v := v.(type) {
	case nil:
		return "null", false
	case bool, uint8, uint16, uint32, uint64, int8, int16, int32, int64:
		return fmt.Sprint(v), false
	case float32:
		return floatText(float64(v), 32)
	case float64:
		return floatText(v, 64)
	case []byte:
		return base64.StdEncoding.EncodeToString(v), true
	case wire10.Char:
		return string(rune(v)), true
	case wire10.Timestamp:
		return time.UnixMilli(int64(v)).UTC().Format("2006-01-02T15:04:05.000Z"), true
	case wire10.Decimal32, wire10.Decimal64, wire10.Decimal128:
		return fmt.Sprintf("%#x", v), true
	}
	return fmt.Sprint(v), true
}

func floatText(v float64, bits int) (text string, quoted bool) {
	return strconv.FormatFloat(v, 'g', -1, bits), math.IsNaN(v) || math.IsInf(v, 0)
}
