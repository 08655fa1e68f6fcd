//go:build system

package mqtt

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

var versions = map[string]packet.Version{"3.1": packet.V31, "3.1.1": packet.V311, "5.0": packet.V5}

// The names of the properties in steps and transcripts.
var (
	numberProperties = map[string]packet.PropertyID{
		"utf8": packet.PayloadFormat, "ttl": packet.MessageExpiry, "sub-id": packet.SubscriptionIdentifier, "expiry": packet.SessionExpiry,
		"server-keepalive": packet.ServerKeepAlive, "problem-info": packet.RequestProblemInformation, "delay": packet.WillDelay,
		"receive-max": packet.ReceiveMaximum, "alias-max": packet.TopicAliasMaximum, "alias": packet.TopicAlias, "max-qos": packet.MaximumQoS,
		"retain-available": packet.RetainAvailable, "max-size": packet.MaximumPacketSize, "wildcards": packet.WildcardSubscriptionAvailable,
		"sub-ids": packet.SubscriptionIdentifierAvailable, "shared": packet.SharedSubscriptionAvailable,
	}
	textProperties = map[string]packet.PropertyID{
		"type": packet.ContentType, "reply": packet.ResponseTopic, "correlation": packet.CorrelationData,
		"assigned-id": packet.AssignedClientIdentifier, "auth": packet.AuthenticationMethod, "auth-data": packet.AuthenticationData,
	}
)

// options holds the optional flags and name=value pairs at the end of a script line.
type options struct {
	s     *script
	words []string
}

func (o options) value(name string) (string, bool) {
	for _, word := range o.words {
		if value, ok := strings.CutPrefix(word, name+"="); ok {
			return o.s.decode(value), true
		}
	}
	return "", false
}

func (o options) has(flag string) bool { return slices.Contains(o.words, flag) }

func (o options) number(name string, fallback int) int {
	if value, ok := o.value(name); ok {
		return o.s.number(value)
	}
	return fallback
}

func (o options) qos() uint8 {
	return uint8(max(0, slices.IndexFunc([]string{"q0", "q1", "q2", "q3"}, o.has)))
}

// properties encodes the MQTT properties among the options, in the order given. A user property is written as u:name=value.
func (o options) properties() (p packet.Properties) {
	for _, word := range o.words {
		name, value, _ := strings.Cut(word, "=")
		if id, ok := numberProperties[name]; ok {
			p = p.AppendNumber(id, uint32(o.s.number(value)))
		} else if id, ok := textProperties[name]; ok {
			p = p.AppendString(id, o.s.decode(value))
		} else if name, ok := strings.CutPrefix(name, "u:"); ok {
			p = p.AppendUser(o.s.decode(name), o.s.decode(value))
		}
	}
	return p
}

// connect builds a CONNECT from "[id=ID] [keep] [keepalive=N] [user=U] [pass=P] PROPERTIES [will TOPIC PAYLOAD [qN] [retain] PROPERTIES]".
// With "keep", the client resumes its session. In MQTT 5.0, the session's expiry then defaults to 60 s.
func (s *script) connect(name string, v packet.Version, words []string) packet.Connect {
	c := packet.Connect{Version: v, ClientID: s.Prefix + name}
	if i := slices.Index(words, "will"); i >= 0 {
		o := options{s, words[i+3:]}
		c.Will = &packet.Will{Topic: s.decode(words[i+1]), Payload: []byte(s.decode(words[i+2])), QoS: o.qos(), Retain: o.has("retain"), Properties: o.properties()}
		words = words[:i]
	}
	o := options{s, words}
	if id, ok := o.value("id"); ok {
		c.ClientID = id
	}
	c.CleanStart, c.KeepAlive, c.Properties = !o.has("keep"), uint16(o.number("keepalive", 0)), o.properties()
	if _, ok := o.value("expiry"); !ok && o.has("keep") {
		c.Properties = c.Properties.AppendNumber(packet.SessionExpiry, 60)
	}
	c.User, c.HasUser = o.value("user")
	c.Password, c.HasPassword = o.value("pass")
	return c
}

// subscribe builds a SUBSCRIBE or UNSUBSCRIBE from "FILTER[,FILTER...] [qN] [no-local] [as-published] [handling=N] PROPERTIES".
func (s *script) subscribe(t packet.Type, words []string) *packet.Subscribe {
	o := options{s, words[1:]}
	flags := packet.Options(o.qos()) | packet.Options(o.number("handling", 0)<<4)
	if o.has("no-local") {
		flags |= packet.NoLocal
	}
	if o.has("as-published") {
		flags |= packet.RetainAsPublished
	}
	p := &packet.Subscribe{Type: t, ID: uint16(o.number("id", 1)), Properties: o.properties()}
	for filter := range strings.SplitSeq(words[0], ",") {
		p.Filters = append(p.Filters, packet.Filter{Filter: s.decode(filter), Options: flags})
	}
	return p
}

// describeProperties lists the properties, sorted by ID. User properties keep their order. Reason strings are omitted, because they are
// free text.
func describeProperties(all packet.Properties) (words []string) {
	sorted := slices.SortedStableFunc(all.All(), func(a, b packet.Property) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Number, b.Number))
	})
	for _, p := range sorted {
		switch {
		case p.ID == packet.UserProperty:
			words = append(words, fmt.Sprintf("u:%s=%s", p.Name, p.Value))
		case p.ID == packet.AssignedClientIdentifier && len(p.Value) > 0:
			words = append(words, "assigned-id=*")
		case p.ID == packet.MessageExpiry: // the expiry interval counts down, so compare it only in units of 100 s
			words = append(words, fmt.Sprintf("ttl=%d..%d", p.Number/100*100, p.Number/100*100+99))
		case nameOf(numberProperties, p.ID) != "":
			words = append(words, fmt.Sprintf("%s=%d", nameOf(numberProperties, p.ID), p.Number))
		case p.ID != packet.ReasonString:
			words = append(words, fmt.Sprintf("%s=%s", cmp.Or(nameOf(textProperties, p.ID), fmt.Sprint(p.ID)), p.Value))
		}
	}
	return words
}

func nameOf(names map[string]packet.PropertyID, id packet.PropertyID) string {
	for name, other := range names {
		if other == id {
			return name
		}
	}
	return ""
}

// packetIDs renumbers a session's server-chosen packet IDs as 1, 2, 3 and so on, so that different brokers give the same transcript. A
// message that is resent with the same ID keeps its number.
type packetIDs struct {
	ids      []uint16
	inFlight map[uint16]int
}

func (n *packetIDs) number(id uint16) int {
	if n.inFlight[id] == 0 {
		n.ids = append(n.ids, id)
		n.inFlight[id] = len(n.ids)
	}
	return n.inFlight[id]
}
