//go:build system

package mqtt

import (
	"fmt"
	"slices"
	"testing"
)

// difference is a deliberate deviation from the reference broker. It pairs text from the reference transcript with the text expected from
// Warren. It applies to the MQTT versions that start with the version field, so "" matches all. Section numbers in the reason field refer
// to the MQTT 5.0 specification.
type difference struct{ version, reason, reference, warren string }

// explained returns an expected MQTT 5.0 difference: unlike the reference broker, Warren sends DISCONNECT with a reason before closing.
func explained(peer, code string) difference {
	closed := peer + " is closed\n"
	return difference{"5.0", "DISCONNECT gives the reason (4.13)", closed, fmt.Sprintf("%s < DISCONNECT %s\n%s", peer, code, closed)}
}

// refused returns an expected MQTT 5.0 difference: unlike the reference broker, Warren sends CONNACK with a reason before closing.
func refused(code string) difference {
	return difference{"5.0", "CONNACK gives the reason (4.13)", "a is closed\n", "a < CONNACK " + code + "\na is closed\n"}
}

// invalid returns a difference for an invalid packet: Mosquitto 2.0.11 accepts the packet, but Warren closes the connection.
func invalid(clause, response, code string) difference {
	return difference{"5.0", "the packet violates " + clause, "a < " + response + "\na < PINGRESP\n", "a < DISCONNECT " + code + "\na is closed\n"}
}

func otherCode(reason, reference, warren string) difference {
	return difference{"5.0", reason, "DISCONNECT " + reference, "DISCONNECT " + warren}
}

const (
	storedSession   = "a session without subscriptions exists too (3.2.2-3)"
	expiresByRecord = "the session's record holds the expiry"
	oneBindingForm  = "a binding has the same arguments in all versions, and its key is not repeated in them"
	defaultOptions  = `{"x-mqtt-subscription-opts":{"no-local":false,"qos":1,"retain-as-published":false,"retain-handling":0}}`
)

var (
	supportsQoS2  = difference{"", "QoS 2 is supported", " max-qos=1", ""}
	sharing       = difference{"", "shared subscriptions are supported", " shared=0", ""}
	receiveLimit  = difference{"", "Warren limits the messages in flight from a client", " alias-max=", " receive-max=1024 alias-max="}
	invalidFilter = otherCode("Topic Filter invalid is more specific", "0x81", "0x8F")
	protocolError = otherCode("the specification calls it a protocol error (3.8.2.1.2, 3.8.3.1)", "0x81", "0x82")
)

// differences lists the intended differences by scenario.
var differences = map[string][]difference{
	// Differences from RabbitMQ.
	"CONNACK announces the limits": {
		supportsQoS2, sharing, receiveLimit, {"", "an unchanged session expiry is not repeated (3.2.2.3.2)", "CONNACK expiry=0", "CONNACK"},
	},
	"CONNACK announces the configured limits":       {supportsQoS2, sharing, receiveLimit, {"", expiresByRecord, `"x-expires":30000,`, ""}},
	"an unknown protocol level is refused":          {refused("0x84")},
	"the API shows and closes a connection":         {explained("a", "0x98")},
	"publishing needs write access to the exchange": {explained("a", "0x87")},
	"deleting the user closes its connection":       {explained("a", "0x87")},
	"subscribing needs access to the queue and the exchange": {
		explained("a", "0x87"), explained("b", "0x87"), explained("c", "0x87"), explained("d", "0x87"), explained("e", "0x87"), explained("f", "0x87"),
	},
	"topic permissions see the routing key and variables": {explained("a", "0x87"), explained("b", "0x87")},
	"the queue limit of a vhost refuses a subscription":   {explained("a", "0x97")},
	"deleting the queue ends the connection":              {explained("a", "0x83")},
	"DISCONNECT changes the session expiry":               {explained("b", "0x82")},
	"a missing exchange fails publishing and subscribing": {
		explained("a", "0x83"), explained("b", "0x83"), {"", "the packet is valid, but Warren cannot serve it", "SUBACK #1 0x80", "SUBACK #1 0x83"},
	},
	"unsubscribing needs permission": {{"", "a session with a subscription that is no longer permitted is not resumed",
		"a < CONNACK present\na > UNSUBSCRIBE ~/t probe\na < UNSUBACK #1 0x87\na < PINGRESP\n", "a < CONNACK 0x87\na is closed\n"}},
	"a denial keeps the connection": {{"3", "MQTT 3 has no negative PUBACK, and Warren never acknowledges a message that it dropped",
		"a < PUBACK #1\na > PINGREQ\na < PINGRESP\n", "a is closed\n"}},
	"the newest connection with a client ID wins": {
		{"3.1.1", storedSession, "d < CONNACK", "d < CONNACK present"}, {"5.0", storedSession, "d < CONNACK", "d < CONNACK present"},
	},
	"a session without subscriptions is resumed": {
		{"", storedSession, "closed\na > CONNECT keep\na < CONNACK", "closed\na > CONNECT keep\na < CONNACK present"},
	},
	"resuming cancels a delayed will": {
		{"", storedSession, "replaced q1 delay=50\na < CONNACK", "replaced q1 delay=50\na < CONNACK present"},
		{"", storedSession, "b < CONNACK", "b < CONNACK present"},
	},
	"a clean session ends with its connection": {{"", "an exclusive queue is transient", "durable=true", "durable=false"}},
	"a persistent session keeps subscriptions and messages": {
		{"3", expiresByRecord, `"x-expires":86400000`, ""}, {"5.0", expiresByRecord, `"x-expires":60000`, ""},
		{"3", oneBindingForm, "~.*.t {}", "~.*.t " + defaultOptions}, {"5.0", oneBindingForm, `"x-binding-key":"~.*.t",`, ""},
	},
	"subscription options are binding arguments": {
		{"", oneBindingForm, `"x-binding-key":"~.a.#",`, ""}, {"", oneBindingForm, `"x-binding-key":"~.b",`, ""},
	},
	"No Local skips a client's own messages": {{"", "No Local applies after routing, and 0x10 is optional (3.4.2.1)", "PUBACK #1 0x10", "PUBACK #1"}},
	"a full queue refuses a message":         {{"", "Quota exceeded is more specific", "0x83", "0x97"}},
	"CONNECT is limited to 64 KiB":           {{"5.0", "CONNACK gives the reason (4.13)", "b is closed\n", "b < CONNACK 0x95\nb is closed\n"}},
	"packets are limited":                    {{"5.0", "CONNACK gives the reason (4.13)", "{500}\n", "{500}\na < CONNACK 0x95\n"}},
	"AMQP to MQTT": {
		{"", "a slash in a routing key stands for a dot in the topic", "~/a/b=slash", "~/a.b=slash"},
		{"5.0", "a float is written in its shortest form", "1.50000000000000000000e+00", "1.5"},
	},
	"MQTT to AMQP": {{"5.0", "the time from which a message expires is stored outside its properties", "timestamp=true", "timestamp=false"}},

	// Differences from Mosquitto.
	"a share gets no retained messages": {{"", "4.8.2 sends none", "a < PUBLISH #1 ~/t=kept q1 retain\na < PUBLISH #2", "a < PUBLISH #1"}},
	"overlapping filters deliver at the highest QoS with all identifiers": {
		{"", "3.3.4 allows one copy", "q2 sub-id=268435455\na < PUBLISH ~/t=m q0 sub-id=1", "q2 sub-id=1 sub-id=268435455"},
		{"", "3.3.4 allows one copy", "< PUBLISH #2 ~/end=end q1", "< PUBLISH #2 ~/end=end q1 sub-id=1"},
	},
	"a clean start forgets unreleased packet IDs": {{"5.0", "PUBREC reports that there is no subscriber", "hold\np < PUBREC #1", "hold\np < PUBREC #1 0x10"}},
	"retained messages match wildcards":           {{"5.0", "PUBREC reports that there is no subscriber", "PUBREC #1", "PUBREC #1 0x10"}},
	"a publisher resumes each step of QoS 2": {{"5.0", "PUBCOMP reports an unknown packet ID (3.7.2.1)",
		"p < PUBCOMP #7\np > PUBLISH", "p < PUBCOMP #7 0x92\np > PUBLISH"}},
	"a wildcard in a topic is refused":                      {otherCode("Topic Name invalid is more specific", "0x82", "0x90")},
	"packet type 0 is refused":                              {otherCode("a reserved type cannot be parsed", "0x82", "0x81")},
	"a # before the last level is refused":                  {invalidFilter},
	"a + inside a level is refused":                         {invalidFilter},
	"an empty filter is refused":                            {invalidFilter},
	"a subscription with QoS 3 is refused":                  {protocolError},
	"Retain Handling 3 is refused":                          {protocolError},
	"subscription identifier 0 is refused":                  {protocolError},
	"a wildcard as a share name is refused":                 {invalid("4.8.2-2", "SUBACK #1 0x00", "0x8F")},
	"a share without a filter is refused":                   {invalid("4.8.2-2", "SUBACK #1 0x00", "0x8F")},
	"No Local on a share is refused":                        {invalid("3.8.3-4", "SUBACK #1 0x00", "0x82")},
	"a wildcard in a response topic is refused":             {invalid("3.3.2-14", "PUBACK #1 0x10", "0x82")},
	"a subscription identifier from a publisher is refused": {invalid("3.3.4-6", "PUBACK #1 0x10", "0x82")},
	"a length of five bytes is refused":                     {explained("a", "0x81")},
	"a wrong flag in PUBREL is refused":                     {explained("a", "0x81")},
	"invalid UTF-8 in a user property is refused":           {explained("a", "0x81")},
	"a repeated property is refused":                        {explained("a", "0x82")},
	"AUTH without a method is refused":                      {explained("a", "0x82")},
	"Maximum Packet Size 0 is refused":                      {refused("0x82")},
	"Receive Maximum 0 is refused":                          {refused("0x82")},
	"invalid UTF-8 in a client ID is refused":               {refused("0x81")},
	"a wildcard in a will's topic is refused":               {refused("0x90")},
}

func TestDifferencesReferToExistingScenarios(t *testing.T) {
	all := slices.Concat(rabbitMQScenarios(), mosquittoScenarios(), settingScenarios())
	for name := range differences {
		if !slices.ContainsFunc(all, func(sc scenario) bool { return sc.name == name }) {
			t.Errorf("differences lists %q, which is not a scenario", name)
		}
	}
}
