package amqp10

import (
	"context"
	"errors"
	"net/url"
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

// declareV1Queue declares a classic queue for a v1 address. If the queue already exists, it is used unchanged, regardless of its type.
func (s *session) declareV1Queue(ctx context.Context, name string, terminusDurable uint32) error {
	client := s.c.client
	if err := client.CheckQueueAccess(auth.Configure, name); err != nil {
		return err
	}
	if err := client.CheckQueueExists(ctx, name); !errors.Is(err, topology.ErrNotFound) {
		return err
	}
	_, err := s.core.DeclareQueue(ctx, core.QueueSpec{
		Name: name, Durable: terminusDurable != 0, Arguments: map[string]any{"x-queue-type": "classic"}, SkipCounts: true,
	})
	if err != nil && client.CheckQueueExists(ctx, name) == nil {
		return nil // another client has just declared the queue with other settings, so use that queue
	}
	return err
}
