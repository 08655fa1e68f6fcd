package messages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/broker/optional/tunnel"
)

// Tunnel upgrades an HTTP connection to an AMQP connection that has the caller's identity. It lets warrenctl publish and consume with only
// the control socket or the address of the HTTP API.
type Tunnel struct {
	Defs     api.Catalog
	Attacher tunnel.Attacher // nil if the server has no AMQP front end
}

// Routes returns the route table.
func (s *Tunnel) Routes() []api.Route {
	return []api.Route{{
		Match: "GET /api/warren/vhosts/{vhost}/amqp", Tag: api.Management, VHost: api.VHostAccess,
		Handler: s.upgrade, Response: "", Media: "application/octet-stream",
	}}
}

func (s *Tunnel) upgrade(w http.ResponseWriter, r *http.Request, p api.Params) error {
	switch {
	case !s.Defs.HasVHost(p["vhost"]):
		return api.ErrNoVHost
	case r.Method != http.MethodGet || r.ProtoMajor != 1 || !strings.EqualFold(r.Header.Get("Upgrade"), "amqp"):
		return api.BadRequest("this request needs HTTP/1.1 and the header 'Upgrade: amqp'; check that any proxy in front of the node forwards that header")
	case s.Attacher == nil:
		return api.Unavailable(errors.New("this server has no AMQP front end"))
	}
	if err := s.Attacher.CheckAccepting(); err != nil {
		return api.Unavailable(err)
	}
	caller := api.CallerOf(r.Context())
	id := caller.Identity
	if caller.Operator {
		id = auth.OperatorIdentity(caller.Name(), p["vhost"], s.Defs.HasVHost)
	}
	socket, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return fmt.Errorf("cannot upgrade the connection: %w", err)
	}
	// From here on, the only way to report an error is to close the connection. The client must wait for the response before it sends.
	if buffered.Reader.Buffered() > 0 || s.attach(r.Context(), socket, caller.From, id) != nil {
		socket.Close()
	}
	return nil
}

func (s *Tunnel) attach(ctx context.Context, socket net.Conn, from string, id *auth.Identity) error {
	if _, err := io.WriteString(socket, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: amqp\r\n\r\n"); err != nil {
		return err
	}
	if err := socket.SetDeadline(time.Time{}); err != nil {
		return err
	}
	return s.Attacher.Attach(ctx, socket, from, id)
}
