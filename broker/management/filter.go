package management

import (
	"bytes"
	"fmt"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// The words of a filter of messages; all that are given must hold.
const (
	filterKey    = "routing_key" // is this
	filterHeader = "header"      // there is one of this name; with "name=value", and it says this
	filterText   = "text"        // is in the payload
)

// filterOf takes the filter out of a request's query, or of the members of its body.
func filterOf(get func(word string) string) string {
	f := url.Values{}
	for _, word := range []string{filterKey, filterHeader, filterText} {
		if v := get(word); v != "" {
			f.Set(word, v)
		}
	}
	return f.Encode()
}

// MatchMessages reads a filter that a node was sent by another.
func MatchMessages(filter string) (func(*queue.Message) bool, error) {
	words, err := url.ParseQuery(filter)
	if err != nil {
		return nil, err
	}
	for word := range words {
		if word != filterKey && word != filterHeader && word != filterText {
			return nil, fmt.Errorf("unknown message filter %q; use routing_key, header or text", word)
		}
	}
	key, text := words.Get(filterKey), []byte(words.Get(filterText))
	header, value, valued := strings.Cut(words.Get(filterHeader), "=")
	return func(m *queue.Message) bool {
		return (key == "" || m.RoutingKey == key) && bytes.Contains(m.Body, text) && (header == "" || hasHeader(m, header, value, valued))
	}, nil
}

func hasHeader(m *queue.Message, name, want string, valued bool) bool {
	p, err := wire.ParseAcceptedProperties(format10.Properties091(m))
	if err != nil {
		return false // cannot be: they were checked when it was published
	}
	v, there := p.Headers[name]
	return there && (!valued || fmt.Sprint(message.JSONValue(v)) == want)
}
