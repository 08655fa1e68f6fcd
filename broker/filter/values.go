package filter

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strings"
	"unsafe"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/selector"
	"github.com/warrenmq/warren/broker/selector/jms"
	"github.com/warrenmq/warren/broker/wire"
)

// property describes a message attribute that a selector can read and that is not a header, such as the priority.
type property struct {
	flag wire.PropertyFlags // 0 if the value is not stored in the encoded properties
	// set stores the value in field i. encoded is nil if the message lacks the property.
	set func(f *selector.Fields, i int, m *queue.Message, encoded []byte)
}

var amqpProperties = map[string]*property{
	"content_type":     {wire.HasContentType, setText},
	"content_encoding": {wire.HasContentEncoding, setText},
	"delivery_mode":    {wire.HasDeliveryMode, setNumber},
	"priority":         {wire.HasPriority, setNumber},
	"correlation_id":   {wire.HasCorrelationID, setText},
	"reply_to":         {wire.HasReplyTo, setText},
	"expiration":       {wire.HasExpiration, setText},
	"message_id":       {wire.HasMessageID, setText},
	"timestamp":        {wire.HasTimestamp, setNumber},
	"type":             {wire.HasType, setText},
	"user_id":          {wire.HasUserID, setText},
	"app_id":           {wire.HasAppID, setText},
	"cluster_id":       {wire.HasClusterID, setText},
	"exchange":         {0, func(f *selector.Fields, i int, m *queue.Message, _ []byte) { f.SetString(i, m.Exchange) }},
	"routing_key":      {0, func(f *selector.Fields, i int, m *queue.Message, _ []byte) { f.SetString(i, m.RoutingKey) }},
}

var jmsProperties = map[string]*property{
	"JMSCorrelationID": amqpProperties["correlation_id"],
	"JMSMessageID":     amqpProperties["message_id"],
	"JMSType":          amqpProperties["type"],
	"JMSXUserID":       amqpProperties["user_id"],
	"JMSXAppID":        amqpProperties["app_id"],
	"JMSDeliveryMode":  {wire.HasDeliveryMode, setJMSDeliveryMode},
	"JMSPriority":      {wire.HasPriority, setJMSPriority},
	"JMSTimestamp":     {wire.HasTimestamp, setJMSTimestamp},
}

// propertyNamed returns the message property that a selector name can refer to, or nil. only is true if the name cannot mean a header.
func propertyNamed(name jms.Name) (p *property, only bool) {
	if name.Quoted {
		return nil, false
	}
	if p := jmsProperties[name.Text]; p != nil {
		return p, false
	}
	bare, prefixed := strings.CutPrefix(name.Text, "amqp.")
	p = amqpProperties[bare]
	return p, prefixed && p != nil
}

// slot returns the index of a property in Filter.property, which is the position of its flag bit.
func slot(flag wire.PropertyFlags) int { return bits.TrailingZeros16(uint16(flag)) % 16 }

func setText(f *selector.Fields, i int, _ *queue.Message, encoded []byte) {
	if encoded != nil {
		f.SetString(i, borrow(encoded))
	}
}

func setNumber(f *selector.Fields, i int, _ *queue.Message, encoded []byte) {
	if encoded != nil {
		f.SetInteger(i, unsigned(encoded))
	}
}

func setJMSDeliveryMode(f *selector.Fields, i int, _ *queue.Message, encoded []byte) {
	const persistent = 2
	if unsigned(encoded) == persistent {
		f.SetString(i, "PERSISTENT")
	} else {
		f.SetString(i, "NON_PERSISTENT")
	}
}

func setJMSPriority(f *selector.Fields, i int, m *queue.Message, encoded []byte) {
	const jmsDefault = 4
	f.SetInteger(i, jmsDefault)
	setNumber(f, i, m, encoded)
}

// setJMSTimestamp converts seconds to milliseconds. As in JMS, a missing timestamp reads as 0.
func setJMSTimestamp(f *selector.Fields, i int, _ *queue.Message, encoded []byte) {
	const limit = math.MaxInt64 / 1000
	f.SetInteger(i, min(max(unsigned(encoded), -limit), limit)*1000)
}

// setHeader decodes a header value from wire.Entries into field i. See wire.Table for the type codes.
func setHeader(f *selector.Fields, i int, encoded []byte) {
	switch b := encoded[1:]; encoded[0] {
	case 'V':
	case 't':
		f.SetBool(i, b[0] != 0)
	case 'B', 'u', 'i':
		f.SetInteger(i, unsigned(b))
	case 'b', 's', 'I', 'l', 'L', 'T':
		f.SetInteger(i, signed(b))
	case 'f':
		f.SetFloat(i, float64(math.Float32frombits(binary.BigEndian.Uint32(b))))
	case 'd':
		f.SetFloat(i, math.Float64frombits(binary.BigEndian.Uint64(b)))
	case 'D':
		f.SetFloat(i, float64(signed(b[1:]))/math.Pow10(int(b[0])))
	default:
		if text, ok := stringHeader(encoded); ok {
			f.SetString(i, text)
		} else {
			f.SetOpaque(i)
		}
	}
}

// stringHeader returns the contents of an encoded string or byte array.
func stringHeader(encoded []byte) (string, bool) {
	const typeAndLength = 5
	if len(encoded) == 0 || (encoded[0] != 'S' && encoded[0] != 'x') {
		return "", false
	}
	return borrow(encoded[typeAndLength:]), true
}

// unsigned decodes a big-endian integer of up to 8 bytes.
func unsigned(b []byte) (n int64) {
	for _, c := range b {
		n = n<<8 | int64(c)
	}
	return n
}

func signed(b []byte) int64 {
	unused := 64 - 8*len(b)
	return unsigned(b) << unused >> unused
}

// borrow returns b as a string without copying it. That is safe because a stored message is immutable, and the string
// does not outlive Match.
func borrow(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
