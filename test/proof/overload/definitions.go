package overload

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
)

// objectKind is a kind of long-lived object that clients can create. The test uses large objects, so that a few thousand fill a node's
// memory.
type objectKind int

const (
	bindings objectKind = iota // topic bindings with a longKey
	queues                     // queues with a long argument
	sessions                   // MQTT sessions or STOMP clients with durable subscriptions: queues and bindings with a longKey
)

const definingClients = 32

var longArgument = strings.Repeat("x", 32<<10)

// longKey returns a topic pattern of nearly the maximum length. Patterns for different names share no leading words.
func longKey(name string) string { return name + strings.Repeat(".*", 110) }

// subscriptionNames returns the names for one attempt to create a session. Several subscriptions make the session large. Only the last has
// the load's prefix, so a partly refused attempt is not listed as accepted.
func subscriptionNames(name string) []string {
	return []string{"1" + name, "2" + name, "3" + name, name}
}

// attempts counts the attempts to create objects. All clients of one load share it.
type attempts struct {
	prefix                     string // prefix of all object names; also the name of the bindings' destination queue
	started, accepted, refused atomic.Int64
}

// done reports whether the ratio of attempted to accepted objects exceeds the constant `factor`.
func (a *attempts) done() bool { return a.refused.Load() > (factor-1)*a.accepted.Load() }

func (a *attempts) nextName() string { return numbered(a.prefix, int(a.started.Add(1))) }

// record counts the result of an attempt. A refusal for lack of memory is expected. Any other error is returned.
func (a *attempts) record(err error) error {
	switch {
	case err == nil:
		a.accepted.Add(1)
	case strings.Contains(err.Error(), "memory"):
		a.refused.Add(1)
	default:
		return fmt.Errorf("after %d objects: %w", a.accepted.Load(), err)
	}
	return nil
}

func (kind objectKind) load(name string, p protocol, _ int) load {
	a := &attempts{prefix: name}
	return load{
		name: name, uses: []string{"definitions"},
		prepare: func(ctx context.Context, t *testbed) error { return declareQueue(ctx, t.nodes[0], name, name) },
		run: func(ctx context.Context, t *testbed) error {
			defer func() { t.printf("  %s: %d accepted, %d refused", name, a.accepted.Load(), a.refused.Load()) }()
			return parallel(ctx, definingClients, func(ctx context.Context, _ int) (err error) {
				for err == nil && !a.done() {
					err = withSocket(ctx, p.address(t.nodes[0]), func(conn net.Conn) error { return p.define(conn, kind, a) })
				}
				return err
			})
		},
		verify: func(ctx context.Context, t *testbed) error { return kind.expectAccepted(ctx, t, a) },
	}
}

// expectAccepted checks that the number of objects in the cluster equals the number of accepted attempts.
func (kind objectKind) expectAccepted(ctx context.Context, t *testbed, a *attempts) error {
	path, column := "/exchanges/%2F/"+topicExchange+"/bindings/source", "routing_key"
	if kind == queues {
		path, column = "/queues/%2F", "name"
	}
	var objects []map[string]any
	if err := t.api(ctx, http.MethodGet, path+"?columns="+column, "", &objects); err != nil {
		return err
	}
	var found int64
	for _, o := range objects {
		if strings.HasPrefix(fmt.Sprint(o[column]), a.prefix+"-") {
			found++
		}
	}
	if found != a.accepted.Load() {
		return fmt.Errorf("the cluster accepted %d objects, but lists %d", a.accepted.Load(), found)
	}
	return nil
}
