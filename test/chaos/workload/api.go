package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/test/chaos/history"
)

var (
	errNotSent  = errors.New("cannot connect")
	errNotFound = errors.New("404 Not Found")
)

// callAPI sends a request to the HTTP API of a node. The error is nil only if the outcome is OK.
func (c *Clients) callAPI(ctx context.Context, node int, method, path, body string) (history.Outcome, error) {
	_, err := c.roundTrip(ctx, node, method, path, body)
	switch {
	case err == nil:
		return history.OK, nil
	case errors.Is(err, errNotFound):
		return history.NotFound, err
	}
	return history.Unknown, err
}

// callJSON sends a request with an optional body. If result is not nil, it receives the decoded response.
func (c *Clients) callJSON(ctx context.Context, node int, method, path string, body, result any) (err error) {
	var encoded []byte
	if body != nil {
		if encoded, err = json.Marshal(body); err != nil {
			return err
		}
	}
	response, err := c.roundTrip(ctx, node, method, path, string(encoded))
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(response, result)
}

// deleteResource deletes a resource through the HTTP API. A missing resource is not an error.
func (c *Clients) deleteResource(ctx context.Context, node int, path string) error {
	_, err := c.roundTrip(ctx, node, http.MethodDelete, path, "")
	if errors.Is(err, errNotFound) {
		return nil
	}
	return err
}

// roundTrip returns the body of a successful response.
func (c *Clients) roundTrip(ctx context.Context, node int, method, path, body string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	port := HTTPPort
	if strings.HasPrefix(path, "/healthz/") {
		port = MetricsPort
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+net.JoinHostPort(c.hosts[node-1], port)+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.SetBasicAuth("guest", "guest")
	req.Header.Set("Content-Type", "application/json")
	// Disable keep-alives. On a reused connection, net/http may silently retry a request, and the history would show only one attempt.
	transport := http.Transport{DisableKeepAlives: true, DisableCompression: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return c.dialSocket(ctx, node, port)
	}}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 == 2 {
		return io.ReadAll(resp.Body)
	}
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, 300)) // the status is enough if the body is unreadable
	status := errors.New(resp.Status)
	if resp.StatusCode == http.StatusNotFound {
		status = errNotFound
	}
	return nil, fmt.Errorf("%s %s on n%d: %w: %s", method, path, node, status, reason)
}

// recordCall sends a request to e.Node, stores the outcome in e, and records e.
func (c *Clients) recordCall(ctx context.Context, e history.Event, method, path, body string) history.Outcome {
	var err error
	if e.Outcome, err = c.callAPI(ctx, e.Node, method, path, body); err != nil {
		e.Detail = err.Error()
	}
	c.rec.Record(e)
	return e.Outcome
}

// createVHost creates a virtual host and a user of the same name. It does nothing if the name is empty.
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
