package control

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
)

// Tunnel opens a connection to the node's AMQP front end through the control socket or the HTTP API. The connection has the identity of
// this client, so the node ignores the credentials in the AMQP handshake.
func (c *Client) Tunnel(ctx context.Context, vhost string) (net.Conn, error) {
	var socket net.Conn
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { socket = got.Conn }})
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base+Path("warren", "vhosts", vhost, "amqp"), nil)
	if err != nil {
		return nil, err
	}
	r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"amqp"}, "Accept-Encoding": {"identity"}}
	if c.user != nil {
		r.SetBasicAuth(c.Login())
	}
	resp, err := c.http.Do(r)
	if addressed, ok := errors.AsType[*url.Error](err); ok { // every error from http.Client.Do is a *url.Error
		return nil, fmt.Errorf("%w at %s: %w", ErrUnreachable, c.location, addressed.Err)
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return socket, nil // resp.Body has buffered nothing, because an AMQP client speaks first
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, refusalBytes))
	if err != nil {
		return nil, fmt.Errorf("invalid response from the node at %s: %w", c.location, err)
	}
	return nil, &Refusal{resp.StatusCode, refusalText(resp.StatusCode, b), b}
}
