package amqp10

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

type addressKind uint8

const (
	addressNone addressKind = iota // no address: each message names its own destination (the anonymous relay)
	addressExchange
	addressQueue
)

// address is a parsed source or target address.
type address struct {
	kind                 addressKind
	exchange, key, queue string
	v1                   bool
	hasKey               bool // if false, each message's subject supplies the routing key or queue name
	declare              bool // whether to declare the queue if it does not exist
	jms                  bool // a JMS client has named the address
	topic                bool // set for a JMS topic; topics accept messages even without subscribers
}

// maxNameBytes is the longest name or routing key.
const maxNameBytes = 255

// parseAddress parses an address in RabbitMQ's v2 format. If the older v1 format is enabled, it accepts that format too.
func (c *conn) parseAddress(text string) (address, error) {
	a, ok := parseAddressV2(text)
	if !strings.HasPrefix(text, "/exchanges/") && !strings.HasPrefix(text, "/queues/") {
		if c.server.cfg.ForbidAddressV1 {
			return a, linkErrorf(wire10.InvalidField, "address '%s' is not permitted, because version 1 addresses are disabled; "+
				"use /queues/NAME or /exchanges/NAME/KEY", text)
		}
		a, ok = parseAddressV1(text)
	}
	if !ok {
		return a, linkErrorf(wire10.InvalidField, "invalid address '%s'; use /queues/NAME, /exchanges/NAME or /exchanges/NAME/KEY, "+
			"with percent-encoded parts of at most %d bytes", text, maxNameBytes)
	}
	return a, nil
}

// addressPrefixes are the first parts of the addresses that start with a slash, in both versions.
var addressPrefixes = []string{"/queues/", "/exchanges/", "/queue/", "/amq/queue/", "/exchange/", "/topic/"}

// parseClientAddress is like parseAddress. For a JMS client, any text without an address prefix is a queue name, even if it has slashes.
func (c *conn) parseClientAddress(text string, jms bool) (address, error) {
	if jms && !slices.ContainsFunc(addressPrefixes, func(prefix string) bool { return strings.HasPrefix(text+"/", prefix) }) {
		text = strings.ReplaceAll(text, "/", "%2F")
	}
	a, err := c.parseAddress(text)
	a.jms = jms
	return a, err
}

func parseAddressV2(text string) (a address, ok bool) {
	var err, keyErr error
	if name, ok := strings.CutPrefix(text, "/queues/"); ok {
		a = address{kind: addressQueue, hasKey: true}
		a.queue, err = url.PathUnescape(name)
		return a, err == nil && a.queue != "" && a.fits()
	}
	rest, ok := strings.CutPrefix(text, "/exchanges/")
	name, key, _ := strings.Cut(rest, "/")
	if !ok || strings.Contains(key, "/") {
		return a, false
	}
	a = address{kind: addressExchange, hasKey: true}
	a.exchange, err = url.PathUnescape(name)
	a.key, keyErr = url.PathUnescape(key)
	return a, err == nil && keyErr == nil && a.exchange != "" && a.exchange != "amq.default" && a.fits()
}

func parseAddressV1(text string) (a address, ok bool) {
	parts := strings.SplitN(text, "/", 5)
	for i := range parts {
		parts[i] = strings.ReplaceAll(parts[i], "%2F", "/")
	}
	n, last := len(parts), parts[len(parts)-1]
	switch {
	case n == 1:
		a = address{kind: addressQueue, queue: last, declare: true}
	case parts[0] != "":
		return a, false
	case n == 2 && last == "queue":
		return address{kind: addressQueue, v1: true}, true
	case n == 3 && parts[1] == "queue":
		a = address{kind: addressQueue, queue: last, declare: true}
	case n == 4 && parts[1] == "amq" && parts[2] == "queue":
		a = address{kind: addressQueue, queue: last}
	case n == 3 && parts[1] == "topic":
		a = address{kind: addressExchange, exchange: "amq.topic", key: last}
	case (n == 3 || n == 4) && parts[1] == "exchange":
		a = address{kind: addressExchange, exchange: parts[2], v1: true}
		if n == 4 {
			a.key, a.hasKey = last, last != ""
		}
		return a, a.exchange != "" && a.fits()
	default:
		return a, false
	}
	a.v1, a.hasKey = true, true
	return a, last != "" && a.fits()
}

func (a *address) fits() bool { return max(len(a.exchange), len(a.key), len(a.queue)) <= maxNameBytes }

// queueAddress returns the version 2 address of a queue.
func queueAddress(name string) string {
	return "/queues/" + strings.ReplaceAll(url.QueryEscape(name), "+", "%20")
}

// declareV1Queue declares the queue of a v1 address. If the queue already exists, it is used unchanged, regardless of its type.
func (s *session) declareV1Queue(ctx context.Context, a address, terminusDurable uint32) error {
	client, name := s.c.client, a.queue
	if err := client.CheckQueueAccess(auth.Configure, name); err != nil {
		return err
	}
	if err := client.CheckQueueExists(ctx, name); !errors.Is(err, topology.ErrNotFound) {
		return err
	}
	spec := core.QueueSpec{Name: name, Durable: terminusDurable != 0, Arguments: map[string]any{"x-queue-type": "classic"}, SkipCounts: true}
	if a.jms { // a JMS queue must keep persistent messages, even though Qpid JMS does not request durability
		spec.Durable, spec.Arguments["x-queue-type"] = true, s.c.jmsQueueType()
	}
	_, err := s.core.DeclareQueue(ctx, spec)
	if err != nil && client.CheckQueueExists(ctx, name) == nil {
		return nil // another client has just declared the queue with other settings, so use that queue
	}
	return err
}

// jmsQueueType returns the type of a new JMS queue. It follows the virtual host's default type, unless that is a stream. A stream's
// consumers would skip the messages that were sent before they attached, and would each get every later message.
func (c *conn) jmsQueueType() string {
	q := topology.Queue{VHost: c.client.Info.VHost, Durable: true}
	c.limits.Definitions.View(func(t *topology.Topology) { t.Complete(&q) })
	if q.Stream() {
		return "classic"
	}
	return q.Type()
}
