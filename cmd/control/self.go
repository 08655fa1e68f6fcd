package control

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/health"
)

// Self is a minimal node status, which stays cheap to compute however many queues there are.
type Self struct {
	Name  string `json:"name"`
	Ready bool   `json:"ready"` // whether the node serves clients
	PID   int    `json:"pid"`

	Waiting string `json:"waiting_for,omitempty"` // what a starting node waits for
	Drained bool   `json:"drained,omitempty"`     // whether the node is in maintenance mode
	Seeded  bool   `json:"seeded,omitempty"`      // whether the node has seeds, and so joins their cluster again after a reset

	Reloading   bool   `json:"reloading,omitempty"`    // whether the node is stopping to apply a changed configuration
	ReloadError string `json:"reload_error,omitempty"` // why the node went back to its previous configuration
}

// Reload is the response of /reload, which rereads the configuration of a node in maintenance mode.
type Reload struct {
	Restarting bool     `json:"restarting"`         // whether the configuration has changed, so that the node restarts with it
	Warnings   []string `json:"warnings,omitempty"` // the warnings that only the changed configuration causes
}

// Self fetches the node's minimal status.
func (c *Client) Self(ctx context.Context) (*Self, error) {
	var s Self
	if c.IsLocal() {
		err := c.Get(ctx, "/self", &s)
		return &s, err
	}
	var overview struct{ Node string }
	if err := c.Get(ctx, Path("overview")+"?columns=node", &overview); err != nil {
		return nil, err
	}
	s.Name = overview.Node
	var status any
	err := c.Get(ctx, Path("health", "checks", "ready-to-serve-clients"), &status)
	if r, refused := errors.AsType[*Refusal](err); refused && r.Code == http.StatusServiceUnavailable {
		var why struct {
			Cause   health.Cause `json:"cause"`
			Waiting string       `json:"waiting_for"`
		}
		if json.Unmarshal(r.Body, &why) == nil { // a proxy may send another body
			s.Waiting, s.Drained = why.Waiting, why.Cause == health.Maintenance || why.Cause == health.Retiring
			s.Ready = why.Cause == health.ClusterClosed // the node of a standby has started, although it refuses clients
		}
		return &s, nil
	}
	s.Ready = err == nil
	return &s, err
}

// Credentials holds the user name and password for Client.Authenticate to check.
type Credentials struct {
	Username string `json:"username"`
	Password string `json:"password"`
}

// Authenticate checks credentials. If they are rejected, the error is a Refusal with the reason.
func (c *Client) Authenticate(ctx context.Context, who Credentials) error {
	return c.Post(dryrun.ReadOnly(ctx), Path("warren", "authenticate"), who, nil)
}

// Setting is one value from the node's startup configuration.
type Setting struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	From  string `json:"from"` // source of the value: a file and line, a variable, a flag, or "default"
}

// ResetRequest is the request body of /reset and /join. The node normally sends an empty response and restarts. If the request needs no
// action, the response says why, and the node keeps running.
type ResetRequest struct {
	Force bool   `json:"force,omitempty"` // applies only to a reset
	Other string `json:"other,omitempty"` // a member of the cluster to join
}
