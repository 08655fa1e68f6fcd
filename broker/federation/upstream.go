package federation

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// The components of federation's runtime parameters.
const (
	UpstreamComponent = topology.UpstreamComponent
	SetComponent      = "federation-upstream-set"
)

const (
	defaultPrefetch       = 1000
	defaultReconnectDelay = 5 * time.Second
	// minReconnectDelay is the lower bound for reconnect-delay. RabbitMQ allows 0 and then retries without a pause.
	minReconnectDelay = time.Second
	maxNameBytes      = 255
	// notSet marks an absent duration, because 0 is a valid message TTL.
	notSet = -1
)

// Upstream holds the effective settings of an upstream. They include defaults and any overrides from an upstream set.
type Upstream struct {
	Name           string
	URIs           []amqpclient.URI
	Prefetch       uint16
	ReconnectDelay time.Duration
	AckMode        forward.AckMode
	TrustUserID    bool
	MaxMessageRate float64 // messages per second for each link; 0: unlimited
	MaxByteRate    float64

	// For exchange links.
	Exchange         string // name of the upstream exchange; in a Link, it defaults to the local exchange's name
	MaxHops          int16
	ExpiresMs        int64 // or notSet
	MessageTTLMs     int64 // or notSet
	QueueType        string
	KeepsResources   bool // resource-cleanup-mode is "never"
	SingleConnection bool // channel-use-mode is "single"

	// For queue links.
	Queue       string // name of the upstream queue; in a Link, it defaults to the local queue's name
	ConsumerTag string
}

// ParseUpstream parses the value of a federation-upstream parameter. Values may be secret, so errors never quote them.
func ParseUpstream(name string, value any) (Upstream, error) {
	u := Upstream{
		Name: name, Prefetch: defaultPrefetch, ReconnectDelay: defaultReconnectDelay,
		MaxHops: 1, ExpiresMs: notSet, MessageTTLMs: notSet, QueueType: "classic", ConsumerTag: "federation-link-" + name,
	}
	keys, ok := value.(map[string]any)
	if !ok {
		return u, fmt.Errorf("%s should be an object", name)
	}
	if list, isList := keys["uri"].([]any); keys["uri"] == nil || keys["uri"] == "" || (isList && len(list) == 0) {
		return u, fmt.Errorf("Key \"uri\" not found in %s", name) //lint:ignore ST1005 RabbitMQ's text
	}
	var err error
	if u.URIs, err = parseURIs(keys["uri"]); err != nil {
		return u, err
	}
	return u, u.apply(keys, "uri")
}

func parseURIs(value any) (uris []amqpclient.URI, err error) {
	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}
	for _, item := range list {
		text, ok := item.(string)
		if !ok {
			return nil, errors.New("uri should be a string or a list of strings")
		}
		uri, err := amqpclient.ParseURI(text)
		if err != nil {
			return nil, err
		}
		uris = append(uris, uri)
	}
	return uris, nil
}

// apply sets u's fields from the keys of an upstream definition or of an upstream set entry. It skips null values and the key named by the
// "except" argument.
func (u *Upstream) apply(keys map[string]any, except string) error {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if key == except || keys[key] == nil {
			continue
		}
		if err := u.set(key, keys[key]); err != nil {
			return fmt.Errorf("%s %w", key, err)
		}
	}
	return nil
}

func (u *Upstream) set(key string, value any) (err error) {
	var word string
	switch key {
	case "exchange":
		u.Exchange, err = shortString(value)
	case "queue":
		u.Queue, err = shortString(value)
	case "consumer-tag":
		u.ConsumerTag, err = shortString(value)
	case "prefetch-count":
		u.Prefetch, err = integer[uint16](value, 0, math.MaxUint16)
	case "reconnect-delay":
		var seconds float64
		seconds, err = number(value, 0, 86_400)
		u.ReconnectDelay = max(time.Duration(seconds*float64(time.Second)), minReconnectDelay)
	case "max-hops":
		u.MaxHops, err = integer[int16](value, 1, math.MaxInt16)
	case "expires":
		u.ExpiresMs, err = integer[int64](value, 1, maxExactInteger)
	case "message-ttl":
		u.MessageTTLMs, err = integer[int64](value, 0, maxExactInteger)
	case "max-message-rate":
		u.MaxMessageRate, err = number(value, 0, maxExactInteger)
	case "max-byte-rate":
		u.MaxByteRate, err = number(value, 0, maxExactInteger)
	case "trust-user-id":
		u.TrustUserID, err = boolean(value)
	case "bind-nowait": // validated but ignored: the link always pipelines its binds and checks their outcome
		_, err = boolean(value)
	case "ack-mode":
		word, err = oneOf(value, "on-confirm", "on-publish", "no-ack")
		u.AckMode, _ = forward.ParseAckMode(word)
	case "queue-type":
		u.QueueType, err = oneOf(value, "classic", "quorum")
	case "resource-cleanup-mode":
		word, err = oneOf(value, "default", "never")
		u.KeepsResources = word == "never"
	case "channel-use-mode":
		word, err = oneOf(value, "multiple", "single")
		u.SingleConnection = word == "single"
	default:
		return errors.New("is not a key that can be set here")
	}
	return err
}

// member is an element of an upstream set.
type member struct {
	upstream  string
	overrides map[string]any
}

func parseSet(name string, value any) ([]member, error) {
	list, ok := value.([]any)
	if !ok {
		return nil, fmt.Errorf("%s should be a list of objects", name)
	}
	members := make([]member, 0, len(list))
	for _, item := range list {
		keys, _ := item.(map[string]any)
		upstream, ok := keys["upstream"].(string)
		if !ok {
			return nil, fmt.Errorf("each element of %s should be an object with the name of an upstream in the key \"upstream\"", name)
		}
		if err := new(Upstream).apply(keys, "upstream"); err != nil {
			return nil, err
		}
		members = append(members, member{upstream, keys})
	}
	return members, nil
}

// CheckSet validates the value of a federation-upstream-set parameter. The upstreams that it names need not exist.
func CheckSet(name string, value any) error {
	_, err := parseSet(name, value)
	return err
}

// maxExactInteger is the largest integer that a JSON number holds exactly.
const maxExactInteger = 1 << 53

func number(value any, least, most float64) (float64, error) {
	f, ok := value.(float64)
	if n, isInteger := policy.Integer(value); isInteger {
		f, ok = float64(n), true
	}
	if !ok || !(f >= least && f <= most) {
		return 0, fmt.Errorf("should be a number from %.0f to %.0f", least, most)
	}
	return f, nil
}

func integer[T int16 | uint16 | int64](value any, least, most float64) (T, error) {
	f, err := number(value, least, most)
	if err != nil || f != math.Trunc(f) {
		return 0, fmt.Errorf("should be an integer from %.0f to %.0f", least, most)
	}
	return T(f), nil
}

func shortString(value any) (string, error) {
	if text, ok := value.(string); ok && len(text) <= maxNameBytes {
		return text, nil
	}
	return "", fmt.Errorf("should be a string of at most %d bytes", maxNameBytes)
}

func boolean(value any) (bool, error) {
	if b, ok := value.(bool); ok {
		return b, nil
	}
	return false, errors.New("should be true or false")
}

func oneOf(value any, words ...string) (string, error) {
	if word, _ := value.(string); slices.Contains(words, word) {
		return word, nil
	}
	return "", errors.New("should be one of: " + strings.Join(words, ", "))
}
