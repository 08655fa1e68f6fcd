package workload

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/test/chaos/history"
)

// callAPI sends a request to the HTTP API of a node. The error is nil only if the outcome is OK.
func (c *Clients) callAPI(ctx context.Context, node int, method, path, body string) (history.Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+net.JoinHostPort(c.hosts[node-1], HTTPPort)+path, strings.NewReader(body))
	if err != nil {
		return history.Unknown, err
	}
	req.SetBasicAuth("guest", "guest")
	req.Header.Set("Content-Type", "application/json")
	// Without keep-alives, the transport never repeats a request.
	transport := http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return c.dialSocket(ctx, node, HTTPPort)
	}}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return history.Unknown, err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 == 2 {
		return history.OK, nil
	}
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, 300)) // the status is enough if the body is unreadable
	err = fmt.Errorf("%s %s on n%d: %s: %s", method, path, node, resp.Status, reason)
	if resp.StatusCode == http.StatusNotFound {
		return history.NotFound, err
	}
	return history.Unknown, err
}

// recordCall sends a request through the event's node, and records the event with the outcome.
func (c *Clients) recordCall(ctx context.Context, e history.Event, method, path, body string) history.Outcome {
	var err error
	if e.Outcome, err = c.callAPI(ctx, e.Node, method, path, body); err != nil {
		e.Detail = err.Error()
	}
	c.rec.Record(e)
	return e.Outcome
}

// createVHost creates a virtual host and a user of the same name. The empty name needs no request.
func (c *Clients) createVHost(ctx context.Context, vhost string) error {
	if vhost == "" {
		return nil
	}
	for _, put := range []struct{ path, body string }{
		{"/api/vhosts/" + vhost, "{}"},
		{"/api/users/" + vhost, `{"password":"guest","tags":""}`},
		{"/api/permissions/" + vhost + "/" + vhost, `{"configure":".*","write":".*","read":".*"}`},
	} {
		if _, err := c.callAPI(ctx, 1, http.MethodPut, put.path, put.body); err != nil {
			return err
		}
	}
	return nil
}
