package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/cmd/control"
)

// findListeners discovers RabbitMQ's listeners when statistics are disabled and the overview omits them. It relies on listener health
// checks, whose failure responses list the node's protocols and ports. The responses do not say which protocol uses which port, so only
// standard ports are recognized.
func (b *broker) findListeners(ctx context.Context) error {
	var active struct {
		Protocols []string
		Ports     []int
	}
	for _, path := range []string{control.Path("health", "checks", "protocol-listener", "none"), control.Path("health", "checks", "port-listener", "0")} {
		_, err := b.API.Read(ctx, path)
		if refusal, refused := errors.AsType[*control.Refusal](err); refused && refusal.Code == http.StatusServiceUnavailable && json.Valid(refusal.Body) {
			err = json.Unmarshal(refusal.Body, &active)
		} else if refused {
			return nil // an old RabbitMQ or a proxy refused the check, so the operator must specify the AMQP address
		}
		if err != nil {
			return b.readError(err)
		}
	}
	for _, protocol := range active.Protocols {
		l := listener{Node: b.overview.Node, Protocol: protocol}
		if port := map[string]int{"amqp": 5672, "amqp/ssl": 5671, "stream": 5552, "stream/ssl": 5551}[protocol]; slices.Contains(active.Ports, port) {
			l.Port = port
		}
		b.overview.Listeners = append(b.overview.Listeners, l)
	}
	return nil
}
