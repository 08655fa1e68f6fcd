package filter

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/selector"
	"github.com/warrenmq/warren/broker/selector/sql"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xmaps"
)

// sections holds the AMQP 1.0 values of the message that a Set is examining.
type sections struct {
	now    func() time.Time
	stored *queue.Message

	properties  [13]wire10.Raw // in the order of sql.PropertyNames
	needed      map[string]int // maps each needed application property to its index in s.application
	application []wire10.Raw
}

// reader copies one value from a message's sections into selector field i. If the message lacks the value, the field stays null.
type reader func(s *sections, f *selector.Fields, i int)

func (s *sections) load(m *queue.Message, encoded format10.Sections) {
	s.stored = m
	properties := wire10.Raw(encoded.Properties).List()
	for i := range min(properties.Len(), len(s.properties)) {
		s.properties[i], _ = properties.Next()
	}
	entries := wire10.Raw(encoded.ApplicationProperties).Map()
	for missing := len(s.application); missing > 0; {
		key, value, ok := entries.Next()
		if !ok {
			break
		}
		name, _ := key.Text()
		if i, ok := s.needed[string(name)]; ok && s.application[i] == nil { // if a key is repeated, the first value wins
			s.application[i] = value
			missing--
		}
	}
}

func (s *sections) forget() {
	s.stored = nil
	clear(s.properties[:])
	clear(s.application)
}

// reader returns a function that loads the value that a name in a SQL filter refers to.
func (s *sections) reader(name sql.Name) reader {
	switch name.Section {
	case sql.Properties:
		return readProperty(name.Field, setValue)
	case sql.Header:
		return readHeader("JMSPriority")
	case sql.Clock:
		return func(s *sections, f *selector.Fields, i int) { f.SetInteger(i, s.now().UnixMilli()) }
	}
	at, ok := s.needed[name.Field]
	if !ok {
		at, s.application = len(s.application), append(s.application, nil)
		xmaps.Put(&s.needed, name.Field, at)
	}
	return func(s *sections, f *selector.Fields, i int) { setValue(f, i, s.application[at]) }
}

func readProperty(name string, set func(*selector.Fields, int, wire10.Raw)) reader {
	at := slices.Index(sql.PropertyNames, name)
	return func(s *sections, f *selector.Fields, i int) { set(f, i, s.properties[at]) }
}

// readHeader returns a reader for an AMQP 1.0 header field. It reads the 0-9-1 properties, where such fields are always stored.
func readHeader(jmsName string) reader {
	p := jmsProperties[jmsName]
	return func(s *sections, f *selector.Fields, i int) {
		p.set(f, i, s.stored, findProperty(s.stored.Properties, p.flag))
	}
}

func findProperty(properties []byte, wanted wire.PropertyFlags) []byte {
	for flag, value := range wire.PropertyValues(properties) {
		if flag == wanted {
			return value
		}
	}
	return nil
}

// qpidHeaders maps JMS header names to readers. Each reader yields the value that a Qpid JMS application would see. A selector that uses
// any other JMS header is rejected, because the broker cannot tell what value the application would see.
var qpidHeaders = map[string]reader{
	"JMSDeliveryMode":  readHeader("JMSDeliveryMode"),
	"JMSPriority":      readHeader("JMSPriority"),
	"JMSMessageID":     readProperty("message_id", setID("ID:AMQP_NO_PREFIX:")),
	"JMSCorrelationID": readProperty("correlation_id", setID("")),
	"JMSTimestamp":     readProperty("creation_time", setTimeOrZero),
	"JMSExpiration":    readProperty("absolute_expiry_time", setTimeOrZero),
	"JMSType":          readProperty("subject", setValue),
	"JMSXUserID":       readProperty("user_id", setValue),
	"JMSXGroupID":      readProperty("group_id", setValue),
	"JMSXGroupSeq":     readProperty("group_sequence", setValue),

	"JMSDestination": nil, "JMSReplyTo": nil, "JMSDeliveryTime": nil, "JMSRedelivered": nil, "JMSXDeliveryCount": nil,
}

func setTimeOrZero(f *selector.Fields, i int, v wire10.Raw) {
	t, _ := v.Timestamp()
	f.SetInteger(i, int64(t))
}

// typedIDs are the prefixes that Qpid JMS adds when it converts a non-string ID to a string. If a string ID already starts with one of
// them, "ID:AMQP_STRING:" is prepended so that it is not mistaken for a converted ID.
var typedIDs = []string{"ID:AMQP_STRING:", "ID:AMQP_UUID:", "ID:AMQP_ULONG:", "ID:AMQP_BINARY:", "ID:AMQP_NO_PREFIX:"}

// setID returns a function that formats a message ID or correlation ID as Qpid JMS does, and stores it in a selector field. prefix is
// prepended to a string ID that does not start with "ID:".
func setID(prefix string) func(*selector.Fields, int, wire10.Raw) {
	return func(f *selector.Fields, i int, v wire10.Raw) {
		b, _ := v.Bytes()
		switch id := borrow(b); v.Type() {
		case wire10.TypeString:
			if !strings.HasPrefix(id, "ID:") {
				id = prefix + id
			} else if slices.ContainsFunc(typedIDs, func(p string) bool { return strings.HasPrefix(id, p) }) {
				id = "ID:AMQP_STRING:" + id
			}
			f.SetString(i, id)
		case wire10.TypeBinary:
			f.SetString(i, fmt.Sprintf("ID:AMQP_BINARY:%X", b))
		case wire10.TypeUlong:
			n, _ := v.Uint()
			f.SetString(i, fmt.Sprint("ID:AMQP_ULONG:", n))
		case wire10.TypeUUID:
			u, _ := v.UUID()
			f.SetString(i, "ID:AMQP_UUID:"+u.String())
		}
	}
}

// setValue stores an AMQP 1.0 value. Symbols, binaries and UUIDs are strings of bytes, and timestamps are milliseconds.
func setValue(f *selector.Fields, i int, v wire10.Raw) {
	if v.IsNull() {
		return
	}
	if b, ok := v.Bytes(); ok {
		f.SetString(i, borrow(b))
	} else if n, ok := v.Int(); ok {
		f.SetInteger(i, n)
	} else if n, ok := v.Uint(); ok && n <= math.MaxInt64 {
		f.SetInteger(i, int64(n))
	} else if ok { // a ulong of 2^63 or more is compared as a float
		f.SetFloat(i, float64(n))
	} else if b, ok := v.Bool(); ok {
		f.SetBool(i, b)
	} else if x, ok := v.Float(); ok {
		f.SetFloat(i, x)
	} else if t, ok := v.Timestamp(); ok {
		f.SetInteger(i, int64(t))
	} else if c, ok := v.Char(); ok {
		f.SetInteger(i, int64(c))
	} else if v.Type() == wire10.TypeUUID {
		f.SetString(i, borrow(v[1:]))
	} else {
		f.SetOpaque(i)
	}
}
