package messages

import (
	"bytes"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// The conditions of a message filter. A message must meet every condition in the filter.
const (
	filterKey    = "routing_key" // the routing key equals the value
	filterHeader = "header"      // "name": the header exists; "name=value": the header has that value
	filterText   = "text"        // the payload contains the value
)

// filterEmptyKey is how a filter sent to another node selects an empty routing key. Earlier releases would read an empty routing_key as
// "any key" and select every message. They do not know this name, so they reject the filter instead.
const filterEmptyKey = "empty_routing_key"

// encodeFilter validates the filter of a request, and encodes it for Match.
func encodeFilter(filter map[string]any) (encoded, reason string) {
	words := url.Values{}
	for _, word := range slices.Sorted(maps.Keys(filter)) {
		switch value, isString := filter[word].(string); {
		case word != filterKey && word != filterHeader && word != filterText:
			return "", fmt.Sprintf("unknown message filter %q; use routing_key, header or text", spec.Truncate(word))
		case !isString:
			return "", "the filter " + word + " must be a string"
		case word == filterKey && value == "":
			words.Set(filterEmptyKey, "true")
		case value == "":
			return "", "the filter " + word + " must not be empty; give a value or omit it"
		case word == filterHeader && value[0] == '=':
			return "", "the filter header must have a name, as in name or name=value"
		default:
			words.Set(word, value)
		}
	}
	return words.Encode(), ""
}

// filterInQuery is like encodeFilter, but reads the filter from query parameters.
func filterInQuery(query url.Values) (encoded, reason string) {
	filter := make(map[string]any)
	for _, word := range []string{filterKey, filterHeader, filterText} {
		if query.Has(word) {
			filter[word] = query.Get(word)
		}
	}
	return encodeFilter(filter)
}

// Match decodes a message filter from encodeFilter, possibly sent by another node, into a function that tests a message.
func Match(filter string) (func(*queue.Message) bool, error) {
	words, err := url.ParseQuery(filter)
	if err != nil {
		return nil, err
	}
	for word := range words {
		if word != filterKey && word != filterHeader && word != filterText && word != filterEmptyKey {
			return nil, fmt.Errorf("unknown message filter %q; use routing_key, header or text", word)
		}
	}
	key, text := words.Get(filterKey), []byte(words.Get(filterText))
	header, value, valued := strings.Cut(words.Get(filterHeader), "=")
	anyKey, anyHeader := !words.Has(filterKey) && !words.Has(filterEmptyKey), !words.Has(filterHeader)
	return func(m *queue.Message) bool {
		return (anyKey || m.RoutingKey == key) && bytes.Contains(m.Body, text) && (anyHeader || hasHeader(m, header, value, valued))
	}, nil
}

func hasHeader(m *queue.Message, name, want string, valued bool) bool {
	p, err := wire.ParseAcceptedProperties(format10.Properties091(m))
	if err != nil {
		return false // unreachable: properties are validated on publish
	}
	v, there := p.Headers[name]
	return there && (!valued || fmt.Sprint(message.JSONValue(v)) == want)
}
