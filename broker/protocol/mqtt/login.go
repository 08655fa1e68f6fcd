package mqtt

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// tokenMethod is the only supported Authentication Method. The Authentication Data is an access token, which the client can renew with
// AUTH.
const tokenMethod = "OAUTH2-JWT"

// The global parameters that select a virtual host.
const (
	portMapping = "mqtt_port_to_vhost_mapping"
	certMapping = "mqtt_default_vhosts"
)

// errBadCredentials is the generic error that a client gets for a failed login. The real cause is only logged.
var errBadCredentials = packet.Errorf(packet.BadUserNameOrPassword, "login refused")

// login authenticates the client and admits it to its virtual host.
func (c *conn) login(ctx context.Context, p *packet.Connect) error {
	if err := c.checkCertClientID(); err != nil {
		return err
	}
	if err := c.applyAuthMethod(p); err != nil {
		return err
	}
	attempt, err := c.attempt(p)
	if err == nil {
		err = c.client.Login(ctx, attempt)
	}
	if err != nil {
		defer c.nc.BeginPenalty()()
		wait.Sleep(ctx, c.server.node.LoginPenalty)
		return fmt.Errorf("%w: %w", errBadCredentials, err)
	}
	c.key.VHost, c.client.Info.Mechanism = attempt.VHost, attempt.Mechanism
	if c.admitted, err = c.server.admit(c.nc.WebSocket); err != nil {
		return err
	}
	return c.openVHost(ctx)
}

func (c *conn) checkCertClientID() error {
	from := c.server.cfg.CertClientID
	if from == nil || c.nc.TLS == nil || len(c.nc.TLS.PeerCertificates) == 0 {
		return nil
	}
	name, err := from.Name(c.nc.TLS)
	if err != nil {
		return packet.Errorf(packet.ClientIdentifierNotValid, "cannot check the client ID: %v", err)
	}
	if name != c.key.ClientID {
		return packet.Errorf(packet.ClientIdentifierNotValid, "the client ID must be %q, as in the client's certificate", name)
	}
	return nil
}

// applyAuthMethod turns a token in the Authentication Data into the password.
func (c *conn) applyAuthMethod(p *packet.Connect) error {
	method, ok := p.Properties.Find(packet.AuthenticationMethod)
	if !ok {
		return nil
	}
	if string(method.Value) != tokenMethod {
		return packet.Errorf(packet.BadAuthenticationMethod, "the authentication method is not supported; use %s, or none", tokenMethod)
	}
	c.settings.tokenAuth, p.HasUser = true, true // CONNECT needs no user name, because the token identifies the user
	if token, ok := p.Properties.Find(packet.AuthenticationData); ok {
		p.Password = string(token.Value)
	}
	return nil
}

// attempt builds the login attempt for a CONNECT packet, choosing the mechanism, credentials and virtual host.
func (c *conn) attempt(p *packet.Connect) (auth.Attempt, error) {
	cfg := &c.server.cfg
	a := auth.Attempt{
		Protocol: "mqtt", WithoutSASL: true, Mechanism: auth.Plain, Peer: c.nc.RemoteAddr(), TLS: c.nc.TLS, ClientID: c.key.ClientID,
	}
	certName, certErr := c.server.cluster.CertName.Name(c.nc.TLS)
	switch {
	case p.HasUser && p.Password != "":
		a.User, a.Password = p.User, p.Password
	case p.HasUser || p.HasPassword:
		return a, errors.New("the client sent a user name without a password, or a password without a user name")
	case cfg.CertLogin && certErr == nil:
		a.Mechanism = auth.External
	case !cfg.AllowAnonymous:
		return a, errors.New("the client sent no credentials, and mqtt.allow_anonymous is false")
	case cfg.DefaultUser == "":
		a.Mechanism = auth.Anonymous
	default:
		a.User, a.Password = cfg.DefaultUser, cfg.DefaultPass
	}
	a.VHost, a.User = c.selectVHost(a.User, certName)
	return a, nil
}

// selectVHost picks the virtual host using RabbitMQ's precedence rules. If the choice comes from a "vhost:" prefix in the user name, the
// returned name omits the prefix.
func (c *conn) selectVHost(user, certName string) (vhost, name string) {
	_, port, _ := net.SplitHostPort(c.nc.LocalAddr().String())
	byPort, mapped := c.server.mapping(portMapping, port)
	if certName != "" {
		if vhost, ok := c.server.mapping(certMapping, certName); ok {
			return vhost, user
		}
	}
	colon := strings.LastIndexByte(user, ':')
	switch {
	case mapped && (certName != "" || colon < 0):
		return byPort, user
	case colon >= 0:
		return user[:colon], user[colon+1:]
	}
	return c.server.cfg.VHost, user
}

// mapping looks up a key in a global parameter. The parameter is a JSON object with string values.
func (s *Server) mapping(parameter, key string) (value string, ok bool) {
	s.node.Definitions.View(func(t *topology.Topology) {
		p, _ := t.Parameter("", "", parameter)
		object, _ := p.Value.(map[string]any)
		value, ok = object[key].(string)
	})
	return value, ok
}

func (c *conn) openVHost(ctx context.Context) error {
	err := c.client.Open(ctx, c.key.VHost)
	if err == nil || core.IsClosed(err) {
		return err
	}
	exists := false
	c.server.node.Definitions.View(func(t *topology.Topology) { exists = t.VHost(c.key.VHost) != nil })
	switch e := core.Classify(err); {
	case !exists:
		return fmt.Errorf("%w: %w", errBadCredentials, err)
	case e.Kind == core.NotAllowed && c.client.Identity().VHostAccess(c.key.VHost) == nil:
		return packet.Errorf(packet.QuotaExceeded, "%s", e.Text)
	}
	return err
}

// handleAuth renews the client's token.
func (c *conn) handleAuth(ctx context.Context, p *packet.Control) error {
	method, _ := p.Properties.Find(packet.AuthenticationMethod)
	token, _ := p.Properties.Find(packet.AuthenticationData)
	if !c.settings.tokenAuth || p.Reason != packet.Reauthenticate || string(method.Value) != tokenMethod {
		return packet.Errorf(packet.ProtocolError, "AUTH must re-authenticate with the method %s, which CONNECT must have named", tokenMethod)
	}
	if err := c.client.Renew(ctx, string(token.Value)); err != nil {
		return err
	}
	if err := c.checkPermissions(); err != nil {
		return err
	}
	reply := packet.Control{Type: packet.AUTH, Properties: packet.Properties{}.AppendString(packet.AuthenticationMethod, tokenMethod)}
	c.out.sendEncoded(reply.Append(nil, c.version))
	return nil
}
