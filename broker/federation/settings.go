package federation

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// maxExactInteger is the largest integer that a JSON number holds exactly.
const maxExactInteger = 1 << 53

// Review describes a valid upstream or upstream set. Its methods read the settings.
type Review struct {
	// Warnings describes the values that were ignored or adjusted.
	Warnings []string
	// NewSyntax is true if releases before cluster level 4 refuse the definition.
	NewSyntax bool
}

func (r *Review) warn(format string, args ...any) {
	r.Warnings, r.NewSyntax = append(r.Warnings, fmt.Sprintf(format, args...)), true
}

// apply sets u's fields from the keys of an upstream definition or of an upstream set entry. It skips null values and the key named by the
// "except" argument.
func (r *Review) apply(u *Upstream, keys map[string]any, except string) error {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if key == except || keys[key] == nil {
			continue
		}
		if err := r.set(u, key, keys[key]); err != nil {
			return fmt.Errorf("%s %w", key, err)
		}
	}
	// Some clients send 0 for every key that is not set. For expires and max-hops, 0 can mean nothing else. Taking their message-ttl
	// literally would discard every message that has to wait.
	if isZero(keys["message-ttl"]) && (isZero(keys["expires"]) || isZero(keys["max-hops"])) {
		u.MessageTTLMs = notSet
		r.warn("message-ttl 0 is treated as not set, because expires or max-hops is 0 too")
	} else if isZero(keys["message-ttl"]) { // not r.warn, because every release accepts this value
		r.Warnings = append(r.Warnings, "message-ttl 0 discards the messages that cannot be delivered at once; omit it to keep them")
	}
	return nil
}

func isZero(value any) bool {
	n, err := typed.Integer(value)
	return err == nil && n == 0
}

func (r *Review) set(u *Upstream, key string, value any) (err error) {
	var word string
	var n int64
	switch key {
	case "exchange":
		u.Exchange, err = r.name(key, value)
	case "queue":
		u.Queue, err = r.name(key, value)
	case "consumer-tag":
		u.ConsumerTag, err = shortString(value)
	case "prefetch-count":
		n, err = r.capped(key, value, math.MaxUint16)
		u.Prefetch = uint16(n)
	case "reconnect-delay":
		var seconds float64
		seconds, err = r.number(value)
		u.ReconnectDelay = max(time.Duration(min(seconds, maxReconnectSeconds)*float64(time.Second)), minReconnectDelay)
		r.NewSyntax = r.NewSyntax || seconds > 86_400
	case "max-hops":
		n, err = r.capped(key, value, math.MaxInt16)
		u.MaxHops = int16(r.nonzero(key, n, 1))
	case "expires":
		n, err = r.capped(key, value, maxExactInteger)
		u.ExpiresMs = r.nonzero(key, n, notSet)
	case "message-ttl":
		u.MessageTTLMs, err = r.capped(key, value, maxExactInteger)
	case "max-message-rate":
		u.MaxMessageRate, err = r.number(value)
	case "max-byte-rate":
		u.MaxByteRate, err = r.number(value)
	case "trust-user-id":
		u.TrustUserID, err = r.boolean(value)
	case "bind-nowait": // both values behave the same: the link always pipelines its binds and checks their outcome
		_, err = r.boolean(value)
	case "ha-policy": // RabbitMQ 3 accepts this key, so its exported definitions may have it
		_, err = shortString(value)
		r.warn("ha-policy has no effect; for a replicated upstream queue, set queue-type to quorum")
	case "ack-mode":
		word, err = r.keyword(value, "on-confirm", "on-publish", "no-ack")
		u.AckMode, _ = forward.ParseAckMode(word)
	case "queue-type":
		u.QueueType, err = r.keyword(value, "classic", "quorum")
	case "resource-cleanup-mode":
		word, err = r.keyword(value, "default", "never")
		u.KeepsResources = word == "never"
	case "channel-use-mode":
		word, err = r.keyword(value, "multiple", "single")
		u.SingleConnection = word == "single"
	default:
		return errors.New("is not a key that can be set here")
	}
	return err
}

func (r *Review) noteQuoted(value any) {
	_, quoted := value.(string)
	r.NewSyntax = r.NewSyntax || quoted
}

func (r *Review) number(value any) (float64, error) {
	r.noteQuoted(value)
	f, err := typed.Float(value)
	if err != nil {
		return 0, fmt.Errorf("should be a number, but the value %w", err)
	}
	if f < 0 {
		return 0, errors.New("should be at least 0")
	}
	r.NewSyntax = r.NewSyntax || f > maxExactInteger
	return min(f, maxExactInteger), nil
}

// capped reads a whole number, and lowers it to the limit with a warning.
func (r *Review) capped(key string, value any, limit int64) (int64, error) {
	f, err := r.number(value)
	switch {
	case err != nil:
		return 0, err
	case f != math.Trunc(f):
		return 0, errors.New("should be an integer")
	case f > float64(limit):
		r.warn("%s is above the limit; using %d", key, limit)
		return limit, nil
	}
	return int64(f), nil
}

func (r *Review) nonzero(key string, n, unset int64) int64 {
	if n != 0 {
		return n
	}
	r.warn("%s 0 is treated as not set", key)
	return unset
}

func (r *Review) boolean(value any) (bool, error) {
	r.noteQuoted(value)
	b, err := typed.Bool(value)
	if err != nil {
		return false, errors.New("should be true or false")
	}
	return b, nil
}

func (r *Review) keyword(value any, choices ...string) (string, error) {
	word, err := typed.Name(value)
	if err != nil || !slices.Contains(choices, word) {
		return "", errors.New("should be one of: " + strings.Join(choices, ", "))
	}
	r.NewSyntax = r.NewSyntax || word != value
	return word, nil
}

// name reads the name of a queue or an exchange. It keeps the spaces around it, because a name without them is another queue or exchange.
func (r *Review) name(key string, value any) (string, error) {
	name, err := shortString(value)
	if name != strings.TrimSpace(name) {
		r.Warnings = append(r.Warnings, key+" starts or ends with a space, which is part of the name")
	}
	return name, err
}

func shortString(value any) (string, error) {
	text, err := typed.Text(value)
	if err != nil || len(text) > maxNameBytes {
		return "", fmt.Errorf("should be a string of at most %d bytes", maxNameBytes)
	}
	return text, nil
}
