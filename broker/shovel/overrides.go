package shovel

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/broker/typed"
)

const (
	propertiesKey            = "dest-properties"
	applicationPropertiesKey = "dest-application-properties"
	annotationsKey           = "dest-message-annotations"
)

// overrides holds the values that a shovel sets in each message for an AMQP 1.0 destination. They replace the message's own values.
type overrides struct {
	properties                         [len(propertyFields)]wire10.Raw // nil keeps the message's field
	applicationProperties, annotations wire10.Map
}

// propertyFields lists the fields of an AMQP 1.0 properties section in wire order, with the conversion from JSON to each field's type.
var propertyFields = [...]struct {
	name    string
	convert func(any) (any, error)
}{
	{"message_id", asID}, {"user_id", asBinary}, {"to", asString}, {"subject", asString}, {"reply_to", asString}, {"correlation_id", asID},
	{"content_type", asSymbol}, {"content_encoding", asSymbol}, {"absolute_expiry_time", asTimestamp}, {"creation_time", asTimestamp},
	{"group_id", asString}, {"group_sequence", asSequence}, {"reply_to_group_id", asString},
}

func asString(v any) (any, error) { return typed.Text(v) }

func asBinary(v any) (any, error) {
	text, err := typed.Text(v)
	return []byte(text), err
}

func asSymbol(v any) (any, error) {
	text, err := typed.Name(v)
	if err == nil && !isASCII(text) {
		err = errors.New("is not ASCII")
	}
	return wire10.Symbol(text), err
}

func asID(v any) (any, error) {
	if text, ok := v.(string); ok {
		return text, nil
	}
	n, err := typed.IntegerIn(v, 0, math.MaxInt64)
	return uint64(n), err
}

func asTimestamp(v any) (any, error) {
	ms, err := typed.Time(v)
	return wire10.Timestamp(ms), err
}

func asSequence(v any) (any, error) {
	n, err := typed.IntegerIn(v, 0, math.MaxUint32)
	return uint32(n), err
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII })
}

// parseOverrides reads the three keys. An entry that AMQP 1.0 cannot carry is left out. An invalid value is a fault. A name that the
// protocol lacks causes only a warning, because RabbitMQ accepts any name and the tests of its API clients depend on that.
func parseOverrides(f *fields) (o overrides) {
	properties := f.object(propertiesKey)
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		err := o.setProperty(name, properties[name])
		switch {
		case errors.Is(err, errUnknownProperty):
			f.warn("%s cannot set %s: %v", propertiesKey, show(name), err)
		case err != nil:
			f.fault("%s cannot set %s: %v", propertiesKey, show(name), err)
		}
	}
	o.applicationProperties = f.entries(applicationPropertiesKey, func(name string) (any, error) { return name, nil })
	o.annotations = f.entries(annotationsKey, func(name string) (any, error) {
		if !strings.HasPrefix(name, "x-") || !isASCII(name) {
			return nil, errors.New("the name of an annotation must be ASCII and start with x-, because AMQP 1.0 reserves all other names")
		}
		return wire10.Symbol(name), nil
	})
	return o
}

func (o *overrides) setProperty(name string, value any) error {
	var names []string
	for i, field := range propertyFields {
		names = append(names, field.name)
		if field.name != strings.ReplaceAll(strings.TrimSpace(name), "-", "_") {
			continue
		}
		if o.properties[i] != nil {
			return errors.New("it is given twice")
		}
		converted, err := field.convert(value)
		if err != nil {
			return errors.New("the value " + err.Error())
		}
		o.properties[i] = wire10.AppendValue(nil, converted)
		return nil
	}
	return fmt.Errorf("%w; the properties of AMQP 1.0 are %s", errUnknownProperty, strings.Join(names, ", "))
}

var errUnknownProperty = errors.New("there is no such property")

// entries reads an object of simple values as an AMQP 1.0 map, whose keys come from toKey.
func (f *fields) entries(key string, toKey func(name string) (any, error)) (entries wire10.Map) {
	object := f.object(key)
	for _, name := range slices.Sorted(maps.Keys(object)) {
		entryKey, err := toKey(name)
		if err != nil {
			f.warn("%s cannot set %s: %v", key, show(name), err)
			continue
		}
		switch object[name].(type) {
		case nil, string, bool, int64, float64:
			entries = append(entries, wire10.Entry{Key: entryKey, Value: object[name]})
		default:
			f.fault("%s cannot set %s: the value must be a string, a number, a boolean or null", key, show(name))
		}
	}
	return entries
}

// bareMessage returns the bare message of s with the overrides applied. Sections without overrides stay the same byte for byte.
func (o *overrides) bareMessage(s *wire10.Sections) ([]byte, error) {
	setsProperties := slices.ContainsFunc(o.properties[:], func(r wire10.Raw) bool { return r != nil })
	if !setsProperties && len(o.applicationProperties) == 0 {
		return s.Bare, nil
	}
	properties, application := s.Properties, s.ApplicationProperties
	if setsProperties {
		p, err := wire10.ParseProperties(s.Properties)
		if err != nil {
			return nil, err
		}
		for i, field := range [len(propertyFields)]*wire10.Raw{
			&p.MessageID, &p.UserID, &p.To, &p.Subject, &p.ReplyTo, &p.CorrelationID, &p.ContentType, &p.ContentEncoding,
			&p.AbsoluteExpiryTime, &p.CreationTime, &p.GroupID, &p.GroupSequence, &p.ReplyToGroupID,
		} {
			if o.properties[i] != nil {
				*field = o.properties[i]
			}
		}
		properties = p.Append(nil)
	}
	if len(o.applicationProperties) > 0 {
		application = appendMerged(nil, wire10.CodeApplicationProperties, s.ApplicationProperties, o.applicationProperties)
	}
	return slices.Concat(properties, application, s.Body), nil
}

// appendMerged appends a map section to dst that has the entries of section, except the omitted ones, and then the added entries. An added
// entry replaces an entry with the same key. An empty section is left out.
func appendMerged(dst []byte, code uint64, section []byte, added wire10.Map, omitted ...string) []byte {
	var merged wire10.Map
	for entries := wire10.SectionValue(section).Map(); entries.Len() > 0; {
		key, value, _ := entries.Next()
		name, _ := key.Text()
		if _, replaced := added.Get(string(name)); !replaced && !slices.Contains(omitted, string(name)) {
			merged = append(merged, wire10.Entry{Key: key, Value: value})
		}
	}
	merged = append(merged, added...)
	if len(merged) == 0 {
		return dst
	}
	return wire10.AppendValue(wire10.AppendDescriptor(dst, code), merged)
}
