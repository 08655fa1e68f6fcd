package client

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/internal/stream/frame"
)

const (
	defaultTimeout   = 30 * time.Second
	defaultHeartbeat = 10 * time.Second
	// balancerAttempts is the number of connections to the configured address in which DialStream hopes to reach a suitable node.
	balancerAttempts = 10
)

// Config says how to reach a broker.
type Config struct {
	URI     amqpclient.URI    // see ParseURI
	TLS     *tls.Config       // for a secure URI; if nil, the system's certificate authorities are trusted
	Dialer  amqpclient.Dialer // optional
	Name    string            // appears in the broker's list of connections
	Timeout time.Duration     // limit for connecting, and for each request; the default is 30 seconds
}

// Dial connects to the node at cfg.URI and logs in.
func Dial(ctx context.Context, cfg Config) (*Conn, error) {
	timeout := cmp.Or(cfg.Timeout, defaultTimeout)
	connectTimeout := cmp.Or(cfg.URI.ConnectTimeout(), timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, connectTimeout, fmt.Errorf("no response within %v", connectTimeout))
	defer cancel()
	socket, stream, err := amqpclient.OpenTransport(ctx, cfg.URI, amqpclient.Config{Dialer: cfg.Dialer, TLS: cfg.TLS})
	if err != nil {
		return nil, err
	}
	c := &Conn{socket: socket, stream: stream, timeout: timeout, silenceMax: 2 * timeout, limit: maxControlFrame, aborted: make(chan struct{})}
	c.input = bufio.NewReaderSize(deadlineReader{c}, readBufferBytes)
	defer context.AfterFunc(ctx, c.Abort)()
	if err := c.handshake(ctx, cfg); err != nil {
		c.Abort()
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return c, nil
}

func (c *Conn) handshake(ctx context.Context, cfg Config) error {
	login := cfg.URI.Login()
	properties := map[string]string{"product": "Warren", "connection_name": cfg.Name}
	peer, err := call[*frame.PeerPropertiesResponse](ctx, c, &frame.PeerProperties{Properties: properties})
	if err != nil {
		return firstRequestError(err)
	}
	if err := cmp.Or(refusal(frame.KeyPeerProperties, peer.Code), c.authenticate(ctx, login)); err != nil {
		return err
	}
	c.clusterName = peer.Properties["cluster_name"]
	heartbeat, err := c.tune(login)
	if err != nil {
		return err
	}
	opened, err := call[*frame.OpenResponse](ctx, c, &frame.Open{VHost: login.VHost})
	if err != nil {
		return err
	}
	if err := refusal(frame.KeyOpen, opened.Code); err != nil {
		return err
	}
	c.advertised = net.JoinHostPort(opened.Properties["advertised_host"], opened.Properties["advertised_port"])
	c.silenceMax = max(c.silenceMax, 3*heartbeat)
	go c.sendHeartbeats(heartbeat / 2)
	return nil
}

// firstRequestError explains the failure of a connection's first request, which includes the TLS handshake.
func firstRequestError(err error) error {
	if invalid, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("TLS handshake failed: %w", invalid)
	}
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" { // crypto/tls has no type for a received alert
		return fmt.Errorf("TLS handshake failed: %w; check the client certificate and the broker's log", alert)
	}
	return fmt.Errorf("no stream protocol handshake (%w); check the port, and whether it needs rabbitmq-stream or rabbitmq-stream+tls", err)
}

// authenticate uses the first mechanism of the URI that the broker offers. The default is PLAIN.
func (c *Conn) authenticate(ctx context.Context, login amqpclient.Login) error {
	offered, err := call[*frame.SaslHandshakeResponse](ctx, c, &frame.SaslHandshake{})
	if err != nil {
		return err
	}
	for wanted := range strings.FieldsSeq(strings.ToUpper(cmp.Or(login.Mechanisms, "PLAIN"))) {
		request := &frame.SaslAuthenticate{Mechanism: wanted}
		if !slices.Contains(offered.Mechanisms, wanted) || (wanted != "PLAIN" && wanted != "EXTERNAL") {
			continue
		}
		if wanted == "PLAIN" {
			request.Data = []byte("\x00" + login.User + "\x00" + login.Password)
		}
		r, err := call[*frame.SaslAuthenticateResponse](ctx, c, request)
		if err != nil {
			return err
		}
		return refusal(frame.KeySaslAuthenticate, r.Code)
	}
	return fmt.Errorf("the broker offers the SASL mechanisms %q; set auth_mechanism to PLAIN or EXTERNAL if one of them is offered", offered.Mechanisms)
}

// tune negotiates the frame size and the heartbeat interval. Heartbeats are always on.
func (c *Conn) tune(login amqpclient.Login) (heartbeat time.Duration, err error) {
	command, err := c.Receive()
	if err != nil {
		return 0, err
	}
	offer, ok := command.(*frame.Tune)
	if !ok {
		return 0, fmt.Errorf("protocol error: %v instead of Tune", command.Key())
	}
	heartbeat = max(cmp.Or(login.Heartbeat, defaultHeartbeat), time.Second)
	heartbeat = min(heartbeat, cmp.Or(time.Duration(offer.Heartbeat)*time.Second, heartbeat))
	frameMax := min(cmp.Or(login.FrameMax, offer.FrameMax), cmp.Or(offer.FrameMax, login.FrameMax))
	c.frameMax = int(min(frameMax, maxChunkFrame))
	return heartbeat, c.write(frame.Append(nil, 0, &frame.Tune{FrameMax: frameMax, Heartbeat: uint32(heartbeat / time.Second)}))
}

// Role is the purpose of a connection to a stream.
type Role int

// RabbitMQ accepts publishers only on a stream's leader, and subscriptions only on its members.
const (
	ForReading Role = iota
	ForPublishing
)

// DialStream connects to a node that can serve a stream. It prefers the node at cfg.URI, and otherwise uses the addresses that the cluster
// advertises. If it cannot reach those, it tries cfg.URI again, because a load balancer may pick a suitable node.
func DialStream(ctx context.Context, cfg Config, stream string, role Role) (*Conn, error) {
	c, err := Dial(ctx, cfg)
	if err != nil {
		return nil, err
	}
	nodes, err := c.nodes(ctx, stream, role)
	if err == nil && slices.Contains(nodes, c.advertised) {
		return c, nil
	}
	c.Close()
	if err != nil {
		return nil, err
	}
	var failures []error
	for _, node := range nodes {
		host, port, _ := net.SplitHostPort(node) // cannot fail for the result of JoinHostPort
		direct := cfg
		direct.URI = cfg.URI.WithEndpoint(host, port, cfg.URI.Secure())
		if c, err = Dial(ctx, direct); err == nil {
			return c, nil
		}
		failures = append(failures, fmt.Errorf("%s: %w", node, err))
	}
	for range balancerAttempts {
		if c, err = Dial(ctx, cfg); err != nil {
			return nil, errors.Join(append(failures, err)...)
		}
		if slices.Contains(nodes, c.advertised) {
			return c, nil
		}
		c.Close()
	}
	return nil, fmt.Errorf("cannot reach a node that serves stream %q; check the brokers' stream.advertised_host: %w", stream, errors.Join(failures...))
}

// nodes returns the advertised addresses of the nodes that can serve a stream, with the leader first.
func (c *Conn) nodes(ctx context.Context, stream string, role Role) (addresses []string, err error) {
	r, err := c.metadata(ctx, stream)
	if err != nil {
		return nil, err
	}
	references := []uint16{r.Streams[0].Leader}
	if role == ForReading {
		references = append(references, r.Streams[0].Replicas...)
	}
	for _, reference := range references {
		i := slices.IndexFunc(r.Brokers, func(b frame.Broker) bool { return b.Reference == reference })
		if i >= 0 {
			addresses = append(addresses, net.JoinHostPort(r.Brokers[i].Host, strconv.Itoa(int(r.Brokers[i].Port))))
		}
	}
	if len(addresses) == 0 {
		return nil, &Error{frame.KeyMetadata, frame.Unavailable}
	}
	return addresses, nil
}

func (c *Conn) metadata(ctx context.Context, stream string) (*frame.MetadataResponse, error) {
	r, err := call[*frame.MetadataResponse](ctx, c, &frame.Metadata{Streams: []string{stream}})
	if err != nil {
		return nil, err
	}
	if len(r.Streams) != 1 {
		return nil, fmt.Errorf("protocol error: metadata for %d streams instead of 1", len(r.Streams))
	}
	return r, refusal(frame.KeyMetadata, r.Streams[0].Code)
}

const (
	plainScheme = "rabbitmq-stream://"
	tlsScheme   = "rabbitmq-stream+tls://"
)

// IsURI reports whether s has a scheme of the stream protocol.
func IsURI(s string) bool {
	s = strings.ToLower(s)
	return strings.HasPrefix(s, plainScheme) || strings.HasPrefix(s, tlsScheme)
}

// ParseURI parses rabbitmq-stream[+tls]://user:password@host:port/vhost. Apart from the scheme and the default ports, the syntax is that
// of an AMQP URI. Errors never quote the password.
func ParseURI(s string) (amqpclient.URI, error) {
	if !IsURI(s) {
		return amqpclient.URI{}, errors.New("it must start with " + plainScheme + " or " + tlsScheme)
	}
	scheme, defaultPort := "amqp://", "5552"
	if strings.HasPrefix(strings.ToLower(s), tlsScheme) {
		scheme, defaultPort = "amqps://", "5551"
	}
	_, rest, _ := strings.Cut(s, "://")
	u, err := amqpclient.ParseClientURI(scheme+rest, "", false)
	if err != nil {
		return u, errors.New(strings.TrimPrefix(err.Error(), "invalid AMQP URI: "))
	}
	host, port := u.Endpoint()
	return u.WithEndpoint(host, cmp.Or(port, defaultPort), u.Secure()), nil
}

// Scheme returns the stream protocol's scheme for u, including "://".
func Scheme(u amqpclient.URI) string {
	if u.Secure() {
		return tlsScheme
	}
	return plainScheme
}
