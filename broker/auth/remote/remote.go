// Package remote is an authentication and authorization backend that queries an HTTP service. It uses the protocol
// of RabbitMQ's rabbitmq_auth_backend_http. The caller's http.Client determines how the service is reached.
//
// It guarantees that:
//
//   - Every request has a timeout, and every response has a size limit.
//   - If the response is missing or invalid, access is denied and the failure is logged.
//   - Passwords are never logged.
package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

// Config configures the HTTP authentication service, with one URL for each kind of check.
type Config struct {
	User, VHost, Resource, Topic string
	Post                         bool          // send parameters in a POST body instead of the query string
	Timeout                      time.Duration // per request; default 15 s
	// Disclose forwards the service's reason for a denial to the client.
	Disclose bool
	Client   *http.Client // default http.DefaultClient
	Logger   *slog.Logger // default slog.Default()
}

const (
	defaultTimeout   = 15 * time.Second
	maxResponseBytes = 64 << 10 // limit for a response body
	// grantTime is the cache lifetime of a client's permission checks. Without the cache, every publish would need a request. RabbitMQ
	// caches the checks for the lifetime of the channel.
	grantTime = 30 * time.Second
)

// Validate reports missing or invalid URLs.
func (c Config) Validate() error {
	for what, address := range map[string]string{"users": c.User, "virtual hosts": c.VHost, "resources": c.Resource, "topics": c.Topic} {
		u, err := url.Parse(address)
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
			return fmt.Errorf("HTTP auth backend: URL %q for %s is invalid; use a URL such as http://service/auth", address, what)
		}
	}
	return nil
}

// Backend delegates authentication and authorization to an HTTP service.
type Backend struct{ cfg Config }

// New returns a Backend.
func New(cfg Config) (*Backend, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Timeout = cmp.Or(cfg.Timeout, defaultTimeout)
	cfg.Client = cmp.Or(cfg.Client, http.DefaultClient)
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	return &Backend{cfg}, nil
}

// Name returns RabbitMQ's name for the backend.
func (b *Backend) Name() string { return "rabbit_auth_backend_http" }

// Authenticate sends the user name and password to the service.
func (b *Backend) Authenticate(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	q := url.Values{"username": {c.User}}
	if !c.Proven {
		q.Set("password", c.Password)
	}
	if c.ClientID != "" {
		q.Set("client_id", c.ClientID)
		q.Set("vhost", c.VHost)
	}
	answer, err := b.query(ctx, b.cfg.User, q)
	if err != nil {
		return auth.Account{}, fmt.Errorf("%s failed authenticating %s: %w", b.Name(), c.User, err)
	}
	verdict, rest, _ := strings.Cut(answer, " ")
	switch strings.ToLower(verdict) {
	case "allow":
		tags := strings.Fields(strings.ToLower(rest))
		return auth.Account{User: c.User, Rights: b.rights(c, tags, tags)}, nil
	case "deny":
		b.denied(b.cfg.User, c.User, rest)
		return auth.Account{}, errors.New("denied by the backing HTTP service")
	}
	return auth.Account{}, b.failed(b.cfg.User, fmt.Errorf("unexpected response %.100q; expected allow or deny", answer))
}

// Authorize sends the same request as Authenticate, but keeps the authentication backend's tags instead of the service's.
func (b *Backend) Authorize(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	account, err := b.Authenticate(ctx, c)
	if err == nil {
		account.Rights = b.rights(c, nil, c.Tags)
	}
	return account, err
}

func (b *Backend) rights(c auth.Credentials, own, tags []string) auth.Permissions {
	return auth.CachePermissions(&permissions{b: b, user: c.User, clientID: c.ClientID, ip: c.Address(), own: own, tags: strings.Join(tags, " ")}, grantTime, false)
}

// query sends a request and returns the response body without surrounding white space.
func (b *Backend) query(ctx context.Context, address string, params url.Values) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Timeout)
	defer cancel()
	answer, err := b.exchange(ctx, address, params.Encode())
	if urlErr, is := errors.AsType[*url.Error](err); is {
		err = urlErr.Err // drop the URL from the error, because it may contain a password
	}
	if err != nil {
		return "", b.failed(address, err)
	}
	return strings.TrimSpace(string(answer)), nil
}

func (b *Backend) exchange(ctx context.Context, address, question string) ([]byte, error) {
	method, body := http.MethodGet, io.Reader(http.NoBody)
	switch {
	case b.cfg.Post:
		method, body = http.MethodPost, strings.NewReader(question)
	case strings.Contains(address, "?"):
		address += "&" + question
	default:
		address += "?" + question
	}
	r, err := http.NewRequestWithContext(ctx, method, address, body)
	if err != nil {
		return nil, err
	}
	if b.cfg.Post {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header["Idempotency-Key"] = []string{} // makes net/http retry the POST if a reused connection was closed; an empty header is not sent
	}
	resp, err := b.cfg.Client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusCreated {
		return nil, fmt.Errorf("unexpected HTTP status %s", resp.Status)
	}
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	if err == nil && len(answer) > maxResponseBytes {
		err = fmt.Errorf("the response is larger than %d bytes", maxResponseBytes)
	}
	return answer, err
}

// failed logs a missing or invalid response and wraps err in ErrUnavailable.
func (b *Backend) failed(address string, err error) error {
	b.cfg.Logger.Error("HTTP auth backend request failed; access refused", "address", redacted(address), "error", err)
	return fmt.Errorf("%w: %w", auth.ErrUnavailable, err)
}

// redacted returns a URL with its password redacted.
func redacted(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return u.Redacted()
}

func (b *Backend) denied(address, user, reason string) {
	if reason != "" {
		b.cfg.Logger.Info("HTTP auth backend denied access", "address", redacted(address), "user", user, "reason", reason)
	}
}
