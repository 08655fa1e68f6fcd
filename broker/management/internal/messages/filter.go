package messages

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// The conditions of a message filter. A message must meet every condition in the filter.
const (
	filterKey    = "routing_key" // the routing key equals the value
	filterHeader = "header"      // "name": the header exists; "name=value": the header has that value
	filterText   = "text"        // the payload contains the value

	filterReason = "death_reason" // the message was last dead-lettered for this reason
	filterSource = "death_queue"  // the message was last dead-lettered by this queue
	filterGroup  = "header_group" // the message has the header value that this result of headerGroup stands for
)

var validGroup = regexp.MustCompile(`(?s)^(none|[0-9a-f]{16}):.`)

var filterWords = []string{filterKey, filterHeader, filterText, filterReason, filterSource, filterGroup}

func unknownFilter(word string) string {
	return fmt.Sprintf("unknown message filter %q; use routing_key, header, text, death_reason, death_queue or header_group", spec.Truncate(word))
}

// filterEditable selects the messages that are stored only in the form of AMQP 0-9-1. Only the leader can tell, because it converts the
// messages that it lists. Clients cannot use this filter.
const filterEditable = "editable"

// filterUnverified makes filterReason and filterSource also read an x-death header that a client published. Without it, a request through an
// older node would select messages that the node has counted in no group. Clients cannot use this filter.
const filterUnverified = "unverified"

// filterEmptyKey is how a filter sent to another node selects an empty routing key. Earlier releases would read an empty routing_key as
// "any key" and select every message. They do not know this name, so they reject the filter instead.
const filterEmptyKey = "empty_routing_key"

// encodeFilter validates the filter of a request, and encodes it for Match.
func encodeFilter(filter map[string]any) (encoded, reason string) {
	words := url.Values{}
	for _, word := range slices.Sorted(maps.Keys(filter)) {
		switch value, isString := filter[word].(string); {
		case !slices.Contains(filterWords, word):
			return "", unknownFilter(word)
		case !isString:
			return "", "the filter " + word + " must be a string"
		case word == filterKey && value == "":
			words.Set(filterEmptyKey, "true")
		case value == "":
			return "", "the filter " + word + " must not be empty; give a value or omit it"
		case word == filterHeader && value[0] == '=':
			return "", "the filter header must have a name, as in name or name=value"
		case word == filterReason && !slices.Contains(xdeath.Reasons, value):
			return "", fmt.Sprintf("unknown death reason %q; use one of %s", spec.Truncate(value), strings.Join(xdeath.Reasons, ", "))
		case word == filterGroup && !validGroup.MatchString(value):
			return "", "the filter header_group must be copied from a group of dead letters that was split by a header"
		default:
			words.Set(word, value)
		}
	}
	return words.Encode(), ""
}

// filterForLevel adapts an encoded filter to the cluster's level. It refuses one that a queue's leader on an older release may not know.
// That leader would report itself as unavailable, and the request would be repeated until it times out.
func (s *Browser) filterForLevel(filter string) (string, error) {
	words, err := url.ParseQuery(filter)
	if err != nil || !(words.Has(filterReason) || words.Has(filterSource) || words.Has(filterGroup)) {
		return filter, err
	}
	if err := s.requireLevel(level.Seventh, "the filter header_group"); err == nil || words.Has(filterGroup) {
		return filter + "&" + filterUnverified + "=true", err
	}
	return filter, s.requireLevel(level.Sixth, "selecting dead letters by reason or source queue")
}

func (s *Browser) requireLevel(needed uint64, feature string) (err error) {
	s.Defs.View(func(t *topology.Topology) { err = level.Require(feature, needed, t.Level()) })
	if err != nil {
		return conflict("%v", err)
	}
	return nil
}

// filterInQuery is like encodeFilter, but reads the filter from query parameters.
func filterInQuery(query url.Values) (encoded, reason string) {
	filter := make(map[string]any)
	for _, word := range filterWords {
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
		if !slices.Contains(filterWords, word) && word != filterEmptyKey && word != filterEditable && word != filterUnverified {
			return nil, errors.New(unknownFilter(word))
		}
	}
	key, text := words.Get(filterKey), []byte(words.Get(filterText))
	header, value, valued := strings.Cut(words.Get(filterHeader), "=")
	anyKey, anyHeader := !words.Has(filterKey) && !words.Has(filterEmptyKey), !words.Has(filterHeader)
	died := xdeath.Death{Reason: words.Get(filterReason), Queue: words.Get(filterSource), Unverified: words.Has(filterUnverified)}
	group, anyForm := words.Get(filterGroup), !words.Has(filterEditable)
	return func(m *queue.Message) bool {
		return (anyKey || m.RoutingKey == key) && bytes.Contains(m.Body, text) && (anyHeader || hasHeader(m, header, value, valued)) &&
			(died.Reason+died.Queue == "" || diedAs(m, died)) && (group == "" || isInGroup(m, group)) && (anyForm || isEditable(m))
	}, nil
}

// diedAs reports whether the latest death of m has the reason and the queue of want, where those are not empty.
func diedAs(m *queue.Message, want xdeath.Death) bool {
	d, died := xdeath.Latest(m)
	return died && (want.Unverified || !d.Unverified) && (want.Reason == "" || want.Reason == d.Reason) && (want.Queue == "" || want.Queue == d.Queue)
}

func isInGroup(m *queue.Message, group string) bool {
	_, name, _ := strings.Cut(group, ":")
	value, there := headerText(m, name)
	return headerGroup(name, value, there) == group
}

func isEditable(m *queue.Message) bool {
	_, mqtt := m.Extensions.Get(queue.ExtensionMQTT)
	return !mqtt && !format10.Is(m)
}

func hasHeader(m *queue.Message, name, want string, valued bool) bool {
	value, there := headerText(m, name)
	return there && (!valued || value == want)
}

func headerText(m *queue.Message, name string) (value string, there bool) {
	p, err := wire.ParseAcceptedProperties(format10.Properties091(m))
	if err != nil {
		return "", false // unreachable: properties are validated on publish
	}
	v, there := p.Headers[name]
	return fmt.Sprint(message.JSONValue(v)), there
}
