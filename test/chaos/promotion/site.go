// Package promotion checks the promises of a warm standby at every promotion. It has the workload, the checks and the sequence of a
// campaign, and uses only client protocols and the HTTP API. test/sim runs it in virtual time, and test/proof on real processes.
//
// Clients record when each message is published, confirmed and settled. A backup of the promoted cluster shows what it holds, because a
// backup is a consistent cut that includes scheduled messages and pending dead letters. The next cycle continues with those messages.
//
// A Campaign promotes a standby that is almost up to date, under load and concurrent faults. An Outage promotes one that is far behind, or
// whose primary has lost data, and continues through the fail-back.
package promotion

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

// The credentials of the link.
const (
	User     = "replicator"
	Password = "link-secret"
)

const (
	requestLimit = 5 * time.Second  // for a request that a healthy cluster serves at once
	commandLimit = 90 * time.Second // for a change of roles; longer than a switchover's own timeout
	stepLimit    = 3 * time.Minute  // guards against a hang
	retryDelay   = 250 * time.Millisecond
)

// Node has the addresses of a node.
type Node struct {
	AMQP, MQTT, HTTP string
	Link             string // the address at which the other cluster reaches HTTP
}

// Site is one of the two clusters, as its clients and its operator see it.
type Site struct {
	Name  string
	Nodes []Node
	Dial  func(ctx context.Context, addr string) (net.Conn, error)
}

func (s *Site) withClient(ctx context.Context, limit time.Duration, use func(context.Context, *http.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	dial := func(_ context.Context, _, addr string) (net.Conn, error) { return s.Dial(ctx, addr) }
	return use(ctx, &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true, DialContext: dial}})
}

func (s *Site) url(node int, path string) string {
	return "http://guest:guest@" + s.Nodes[node%len(s.Nodes)].HTTP + path
}

// Call sends one request as guest to the node with the given index, modulo the number of nodes.
func (s *Site) Call(ctx context.Context, node int, method, path string, body any) (status int, response []byte, err error) {
	var encoded []byte
	if body != nil {
		if encoded, err = json.Marshal(body); err != nil {
			return 0, nil, err
		}
	}
	limit := commandLimit
	if method == http.MethodGet {
		limit = requestLimit
	}
	err = s.withClient(ctx, limit, func(ctx context.Context, c *http.Client) (err error) {
		status, response, err = httpcall.Do(ctx, c, method, s.url(node, path), string(encoded))
		return err
	})
	return status, response, err
}

// JSON is like Call, but requires success. If result is not nil, it receives the decoded response.
func (s *Site) JSON(ctx context.Context, node int, method, path string, body, result any) error {
	status, response, err := s.Call(ctx, node, method, path, body)
	switch {
	case err == nil && status/100 != 2:
		err = fmt.Errorf("status %d: %.500s", status, response)
	case err == nil && result != nil:
		err = json.Unmarshal(response, result)
	}
	if err != nil {
		return fmt.Errorf("%s %s on node %d of %s: %w", method, path, node%len(s.Nodes)+1, s.Name, err)
	}
	return nil
}

// Retry calls try with the attempts 0, 1 and so on, until it succeeds. Callers use the attempt to choose a node.
func Retry(ctx context.Context, what string, try func(attempt int) error) error {
	for attempt, began := 0, time.Now(); ; attempt++ {
		err := try(attempt)
		if err == nil {
			return nil
		}
		if time.Since(began) > stepLimit || wait.Sleep(ctx, retryDelay) != nil {
			return fmt.Errorf("%s: gave up after %v: %w", what, time.Since(began), err)
		}
	}
}

// Insist repeats a request through all nodes until it succeeds.
func (s *Site) Insist(ctx context.Context, method, path string, body any) error {
	return Retry(ctx, "request", func(node int) error { return s.JSON(ctx, node, method, path, body, nil) })
}

// Status returns the standby status that a node reports.
func (s *Site) Status(ctx context.Context, node int) (status standby.Status, err error) {
	err = s.JSON(ctx, node, http.MethodGet, "/api/standby", nil, &status)
	return status, err
}

// Describe formats a status for a failure message.
func Describe(status standby.Status) string {
	text, err := json.Marshal(status)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Await waits until a node reports a status for which holds returns true.
func (s *Site) Await(ctx context.Context, what string, holds func(standby.Status) bool) error {
	return Retry(ctx, "wait until "+s.Name+" "+what, func(node int) error {
		status, err := s.Status(ctx, node)
		if err == nil && !holds(status) {
			err = errors.New("its status is " + Describe(status))
		}
		return err
	})
}

// AwaitRole waits until the cluster has a role.
func (s *Site) AwaitRole(ctx context.Context, role string) error {
	return s.Await(ctx, "has the role "+role, func(status standby.Status) bool { return status.Role == role })
}

// CatchUp waits until the standby's recovery point is later than the start of this call.
func (s *Site) CatchUp(ctx context.Context) error {
	return s.Await(ctx, "has caught up", caughtUpTo(time.Now()))
}

func caughtUpTo(point time.Time) func(standby.Status) bool {
	return func(status standby.Status) bool {
		return status.Role == "standby" && status.RecoveryPoint != nil && status.RecoveryPoint.After(point.Add(clockTolerance))
	}
}

// AddLinkUser creates the user of the link on a primary.
func (s *Site) AddLinkUser(ctx context.Context) error {
	return s.Insist(ctx, http.MethodPut, "/api/users/"+User, map[string]string{"password": Password, "tags": standby.Tag})
}

// Permit grants a user all permissions in a virtual host.
func (s *Site) Permit(ctx context.Context, vhost, user string) error {
	everything := map[string]string{"configure": ".*", "write": ".*", "read": ".*"}
	return s.Insist(ctx, http.MethodPut, "/api/permissions/"+vhost+"/"+user, everything)
}

// FollowRequest returns the request that makes s the standby of primary.
func (s *Site) FollowRequest(primary *Site) standby.FollowRequest {
	return standby.FollowRequest{URLs: primary.linkURLs(), OwnURLs: s.linkURLs(), User: User, Password: Password, AllowPlaintext: true}
}

func (s *Site) linkURLs() (urls []string) {
	for _, n := range s.Nodes {
		urls = append(urls, "http://"+n.Link)
	}
	return urls
}

// Follow makes s the standby of primary, and waits for the first copy.
func (s *Site) Follow(ctx context.Context, primary *Site, overwrite bool) error {
	r := s.FollowRequest(primary)
	r.Overwrite = overwrite
	if err := s.Insist(ctx, http.MethodPut, "/api/standby", r); err != nil {
		return err
	}
	return s.CatchUp(ctx)
}

// Switchover makes the standby s the primary. It tries again if a fault ends an attempt.
func (s *Site) Switchover(ctx context.Context) error {
	_, err := s.takeOver(ctx, "/api/standby/switchover", standby.SwitchoverRequest{})
	return err
}

// Promote forces the promotion of s. The recovery point is zero if a fault has swallowed the response.
func (s *Site) Promote(ctx context.Context) (recoveryPoint time.Time, err error) {
	response, err := s.takeOver(ctx, "/api/standby/promote", standby.PromoteRequest{Force: true})
	switch {
	case err != nil || response == nil:
		return time.Time{}, err
	case response.RecoveryPoint == nil:
		return time.Time{}, fmt.Errorf("the promotion of %s reports no recovery point: %s", s.Name, Describe(*response))
	}
	return *response.RecoveryPoint, nil
}

// takeOver repeats a command until s is the primary. It returns nil if the successful attempt got no response.
func (s *Site) takeOver(ctx context.Context, path string, request any) (response *standby.Status, err error) {
	err = Retry(ctx, "make "+s.Name+" the primary", func(node int) error {
		status, err := s.Status(ctx, node)
		switch {
		case err != nil || (status.Role == "primary" && status.Serving):
			return err
		case status.Role == "primary":
			return errors.New("it does not admit clients: " + Describe(status))
		}
		if err := s.JSON(ctx, node, http.MethodPost, path, request, &status); err != nil {
			return err
		}
		if status.Role != "primary" || !status.Serving {
			return errors.New("the command ended with " + Describe(status))
		}
		response = &status
		return nil
	})
	return response, err
}

// WithChannel passes a channel on a new connection to use. The connection is dropped when use returns or ctx ends.
// The user has the name of the virtual host, except for guest in the default one.
func (s *Site) WithChannel(ctx context.Context, node int, vhost string, use func(*amqp.Channel) error) error {
	dialing, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	socket, err := s.Dial(dialing, s.Nodes[node%len(s.Nodes)].AMQP)
	if err != nil {
		return err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	opened := context.AfterFunc(dialing, func() { socket.Close() })
	login := &amqp.PlainAuth{Username: vhost, Password: "guest"}
	if vhost == "/" {
		login.Username = "guest"
	}
	conn, err := amqp.Open(socket, amqp.Config{SASL: []amqp.Authentication{login}, Vhost: vhost, Locale: "en_US", Heartbeat: requestLimit})
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	opened()
	return use(ch)
}

// Login returns nil if a node admits an AMQP client.
func (s *Site) Login(ctx context.Context, node int) error {
	return s.WithChannel(ctx, node, "/", func(*amqp.Channel) error { return nil })
}
