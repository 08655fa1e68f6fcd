package filter

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func fieldMap(pairs ...any) []byte {
	var m wire10.Map
	for i := 0; i < len(pairs); i += 2 {
		m = append(m, wire10.Entry{Key: pairs[i], Value: pairs[i+1]})
	}
	return wire10.AppendValue(nil, m)
}

// stored10 returns an AMQP 1.0 message with the given IDs.
func stored10(t testing.TB, messageID, correlationID any) *queue.Message {
	b := (&wire10.Header{Durable: true, Priority: wire10.Some[uint8](7)}).Append(nil)
	b = wire10.AppendValue(b, wire10.Described{Descriptor: uint64(wire10.CodeProperties), Value: wire10.List{
		messageID, nil, nil, "order.created", nil, correlationID, nil, nil, nil, wire10.Timestamp(1500), "g",
	}})
	b = append(wire10.AppendDescriptor(b, wire10.CodeApplicationProperties), fieldMap("region", "eu", "total", int32(500), "sign", "&x")...)
	b = wire10.AppendBinary(wire10.AppendDescriptor(b, wire10.CodeData), "body")
	var m queue.Message
	if err := new(format10.Incoming).Read(b, &m); err != nil {
		t.Fatal(err)
	}
	return &m
}

func load(t testing.TB, s Set) *Filter {
	f, err := Load(s.Text(), nil, func() time.Time { return time.UnixMilli(2000) })
	if err != nil {
		t.Fatalf("%s: %v", s.Text(), err)
	}
	return f
}

func TestFilterSetAppliesToAMQP091AndAMQP10Messages(t *testing.T) {
	m10 := stored10(t, "ID:1", "c")
	m091 := message(t, wire.Properties{Headers: wire.Table{"region": "eu", "total": int32(500)}})
	for _, c := range []struct {
		set             Set
		want10, want091 bool
	}{
		{Set{Selector: "region = 'eu' and total between 1 and 500"}, true, true},
		{Set{Selector: "JMSPriority = 7 AND JMSDeliveryMode = 'PERSISTENT' AND JMSTimestamp = 1500"}, true, false},
		{Set{Selector: "JMSPriority = 4 AND JMSDeliveryMode = 'NON_PERSISTENT' AND JMSTimestamp = 0"}, false, true},
		{Set{Selector: `JMSType = 'order.created' AND JMSXGroupID = 'g' AND "JMSType" IS NULL`}, true, false},
		{Set{SQL: "region > 'a' AND a.total % 7 = 3"}, true, true},
		{Set{SQL: "h.priority = 7 AND p.creation_time = UTC() - 500 AND p.to IS NULL"}, true, false},
		{Set{Properties: fieldMap("subject", "&p:order.", "group-id", "g", "creation-time", wire10.Timestamp(1500))}, true, false},
		{Set{Properties: fieldMap("subject", "&s:order.")}, false, false},
		{Set{ApplicationProperties: fieldMap("region", "&s:u", "total", 500.0)}, true, true},
		{Set{ApplicationProperties: fieldMap("sign", "&&x")}, true, false},
		{Set{ApplicationProperties: fieldMap("sign", nil)}, true, false},
		{Set{ApplicationProperties: fieldMap("total", "500")}, false, false},
		{Set{Selector: "region = 'eu'", SQL: "total < 500"}, false, false},
	} {
		f := load(t, c.set)
		got10, _ := f.Match(m10)
		got091, _ := f.Match(m091)
		if got10 != c.want10 || got091 != c.want091 {
			t.Errorf("%s: 1.0 %v, 0-9-1 %v; want %v, %v", c.set.Text(), got10, got091, c.want10, c.want091)
		}
	}
}

func TestSelectorSeesIDsAsQpidJMSDoes(t *testing.T) {
	for _, c := range []struct {
		id                       any
		messageID, correlationID string
	}{
		{"ID:1", "ID:1", "ID:1"},
		{"plain", "ID:AMQP_NO_PREFIX:plain", "plain"},
		{"ID:AMQP_ULONG:1", "ID:AMQP_STRING:ID:AMQP_ULONG:1", "ID:AMQP_STRING:ID:AMQP_ULONG:1"},
		{uint64(42), "ID:AMQP_ULONG:42", "ID:AMQP_ULONG:42"},
		{[]byte{0xab, 1}, "ID:AMQP_BINARY:AB01", "ID:AMQP_BINARY:AB01"},
		{wire10.UUID{15: 0xab}, "ID:AMQP_UUID:00000000-0000-0000-0000-0000000000ab", "ID:AMQP_UUID:00000000-0000-0000-0000-0000000000ab"},
	} {
		s := Set{Selector: "JMSMessageID = '" + c.messageID + "' AND JMSCorrelationID = '" + c.correlationID + "'"}
		if ok, _ := load(t, s).Match(stored10(t, c.id, c.id)); !ok {
			t.Errorf("%s does not select the ID %v", s.Selector, c.id)
		}
	}
}

func TestInvalidSets(t *testing.T) {
	var many []any
	for i := range MaxFields + 1 {
		many = append(many, string(rune('a'+i)), i)
	}
	for want, s := range map[string]Set{
		"invalid selector: at position 4":   {Selector: "a ="},
		"JMSXDeliveryCount cannot be used":  {Selector: "JMSXDeliveryCount > 1"},
		"invalid SQL filter: at position 3": {SQL: "a and b"},
		"not a message property":            {Properties: fieldMap("color", "red")},
		"a leading &":                       {Properties: fieldMap("subject", "&x")},
		"1 to 16 fields":                    {ApplicationProperties: fieldMap(many...)},
		"must be a map":                     {ApplicationProperties: wire10.AppendNull(nil)},
		"cannot be compared":                {ApplicationProperties: fieldMap("a", wire10.List{})},
		"the limit is 16384":                {ApplicationProperties: fieldMap("a", make([]byte, MaxFieldBytes))},
	} {
		if err := s.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := Compile((&Set{SQL: "TRUE"}).Text()); err == nil {
		t.Error("x-filter accepts the text of a set")
	}
}

func TestSetDoesNotAllocate(t *testing.T) {
	m, f := stored10(t, "ID:1", "c"), load(t, Set{Selector: "JMSCorrelationID = 'c' AND JMSPriority > 1", SQL: "total > 1"})
	if n := testing.AllocsPerRun(10, func() { f.Match(m) }); n != 0 {
		t.Errorf("%v allocations per message", n)
	}
}

func FuzzSet(f *testing.F) {
	f.Add("JMSType = 'a'", "p.subject LIKE 'o%'", fieldMap("subject", "&p:o"), fieldMap("total", 500))
	m := stored10(f, "ID:1", "c")
	f.Fuzz(func(t *testing.T, selector, sql string, properties, application []byte) {
		s := Set{Selector: selector, SQL: sql, Properties: properties, ApplicationProperties: application}
		if s.Check() != nil {
			return
		}
		compiled := load(t, s) // any set that passes Check must also load
		first, _ := compiled.Match(m)
		if second, _ := compiled.Match(m); first != second {
			t.Errorf("%s gives different results for one message", s.Text())
		}
	})
}
