package format10

import (
	"bytes"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// modifications returns an encoded map of the annotations added by "modified" outcomes. It returns nil if there are none.
func modifications(e queue.Extensions) wire10.Raw {
	added := e.Annotations()
	if len(added) == 0 {
		return nil
	}
	out, mark := wire10.BeginMap(make([]byte, 0, len(added)+64))
	pairs := 0
	for name, value := range added.All() {
		if _, rest, err := wire10.Split(value); err == nil && len(rest) == 0 && !isMaintainedByBroker(name) {
			out, pairs = append(wire10.AppendSymbol(out, name), value...), pairs+1
		}
	}
	return wire10.EndMap(out, mark, pairs)
}

// isMaintainedByBroker reports whether an annotation holds routing keys or message history. Consumers cannot set these with a "modified"
// outcome. A consumer that echoed the value it had received would otherwise hide all of the broker's later updates.
func isMaintainedByBroker(name []byte) bool {
	switch string(name) {
	case annotationCC, annotationDeaths, deliveryCount, "x-acquired-count", streamOffset:
		return true
	}
	return bytes.HasPrefix(name, []byte("x-first-death-")) || bytes.HasPrefix(name, []byte("x-last-death-"))
}

// withModifications returns properties with the annotations from "modified" outcomes added as headers, up to the size limit. It is for
// messages that were not published with AMQP 1.0.
func withModifications(properties []byte, modified wire10.Raw, maxBytes int) []byte {
	if modified == nil {
		return properties
	}
	p, err := wire.SplitProperties(properties)
	if err != nil { // not expected: the properties were validated at publish
		return properties
	}
	t := headerTable{maxBytes: maxBytes - len(properties)}
	t.addAnnotations(modified)
	for name, value := range wire.Entries(t.encoded) {
		if len(p.Headers) < wire.TableEntriesMax {
			p.DropHeader(string(name))
			p.SetHeader(string(name), value)
		}
	}
	out, err := p.Join(nil)
	if err != nil { // not expected: the limits were checked above
		return properties
	}
	return out
}
