package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/test/internal/httpcall"
)

// Status is a node's view of itself and the cluster.
type Status = control.Status

// Status fetches the node's status over its control socket.
func (n *Node) Status(ctx context.Context) (Status, error) {
	return n.status(ctx, "/status?queues=true")
}

// outline is like Status, but omits the queue list. Listing many queues is slow.
func (n *Node) outline(ctx context.Context) (Status, error) { return n.status(ctx, "/status") }

func (n *Node) status(ctx context.Context, path string) (Status, error) {
	var s Status
	err := n.call(ctx, http.MethodGet, path, "", &s)
	return s, err
}

// Ask sends a GET request to the node's control socket. The caller closes the returned body.
func (n *Node) Ask(ctx context.Context, path string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://warren"+path, nil)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", n.Name, err)
	}
	resp, err := n.Control().Do(req)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", n.Name, err)
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, fmt.Errorf("ask %s for %s: %s", n.Name, path, resp.Status)
	}
	return resp.Body, nil
}

// call sends a request to the node's control socket. If result is not nil, it receives the decoded response.
func (n *Node) call(ctx context.Context, method, path, body string, result any) error {
	if err := httpcall.JSON(ctx, n.Control(), method, "http://warren"+path, body, result); err != nil {
		return fmt.Errorf("%s: %w", n.Name, err)
	}
	return nil
}

// Control returns an HTTP client that connects to the node's control socket.
func (n *Node) Control() *http.Client {
	var d net.Dialer
	return &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return d.DialContext(ctx, "unix", filepath.Join(n.Dir, "warren.sock"))
		},
	}}
}
