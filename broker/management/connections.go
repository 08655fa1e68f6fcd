package management

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/errcode"
)

// clientAPI serves connections and their channels, sessions and consumers.
type clientAPI struct {
	defs            api.Catalog
	audit           *auditlog.Log
	peers           nodequery.Client
	memory          api.Memory
	closeConnection func(ctx context.Context, name, reason string) bool
}

func (s *clientAPI) routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/warren/queues/{vhost}/{queue}/consumers", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Result, Handler: ofQueue(s.defs, s.queueConsumers), Query: api.Listing, Response: []Consumer{},
		},
		{
			Match: "GET /api/warren/queues/{vhost}/{queue}/publishers", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Total, Handler: ofQueue(s.defs, s.queuePublishers), Query: api.Listing, Response: []Publisher{},
		},
		{
			Match: "GET /api/connections", Tag: api.Management,
			Cost: api.Total, Handler: s.listConnections, Query: api.Listing + api.Sampling, Response: []Connection{},
		},
		{Match: "GET /api/connections/{name}", Tag: api.Management, Handler: s.getConnection, Query: api.Sampling, Response: Connection{}},
		{Match: "DELETE /api/connections/{name}", Tag: api.Management, DryRun: api.Sandboxed, Handler: s.deleteConnection, Query: "X-Reason"},
		{
			Match: "GET /api/connections/{name}/channels", Tag: api.Management,
			Cost: api.Result, Handler: s.connectionChannels, Query: api.Listing + api.Sampling, Response: []Channel{},
		},
		{
			Match: "GET /api/connections/{name}/sessions", Tag: api.Management,
			Cost: api.Result, Handler: s.connectionSessions, Query: api.Sampling, Response: []any{},
		},
		{
			Match: "GET /api/connections/username/{user}", Tag: api.Owner,
			Cost: api.Result, Handler: s.listConnections, Query: api.Listing + api.Sampling, Response: []Connection{},
		},
		{Match: "DELETE /api/connections/username/{user}", Tag: api.Owner, Cost: api.Result, DryRun: api.Sandboxed, Handler: s.deleteConnectionsOf, Query: "X-Reason"},
		{
			Match: "GET /api/vhosts/{vhost}/connections", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Total, Handler: s.listConnections, Query: api.Listing + api.Sampling, Response: []Connection{},
		},
		{Match: "GET /api/channels", Tag: api.Management, Cost: api.Total, Handler: s.listChannels, Query: api.Listing + api.Sampling, Response: []Channel{}},
		{
			Match: "GET /api/channels/{name}", Tag: api.Management,
			Cost: api.Result, Handler: s.getChannel, Query: "columns " + api.Sampling, Response: Channel{},
		},
		{
			Match: "GET /api/vhosts/{vhost}/channels", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: s.listChannels, Query: api.Listing + api.Sampling, Response: []Channel{},
		},
		{
			Match: "GET /api/consumers /api/consumers/{vhost}", Tag: api.Management, VHost: api.AnyVHost, MustExist: true,
			Cost: api.Total, Handler: s.listConsumers, Query: api.Listing, Response: []Consumer{},
		},
	}
}

// Connection is a connection in listings.
type Connection struct {
	Name             string         `json:"name"`
	UserProvidedName string         `json:"user_provided_name,omitempty"`
	Node             string         `json:"node"`
	VHost            string         `json:"vhost"`
	User             string         `json:"user"`
	WhoPerformed     string         `json:"user_who_performed_action"`
	Type             string         `json:"type"`
	Protocol         string         `json:"protocol"`
	ContainerID      string         `json:"container_id,omitempty"` // AMQP 1.0 only
	AuthMechanism    string         `json:"auth_mechanism"`
	State            string         `json:"state"`
	BlockedReason    string         `json:"blocked_reason,omitempty"` // the reason that was sent to the client
	Channels         int            `json:"channels"`
	ChannelMax       int            `json:"channel_max"`
	FrameMax         int64          `json:"frame_max"`
	Timeout          int            `json:"timeout"`
	Host             string         `json:"host"`
	Port             int            `json:"port"`
	PeerHost         string         `json:"peer_host"`
	PeerPort         int            `json:"peer_port"`
	SSL              bool           `json:"ssl"`
	SSLProtocol      *string        `json:"ssl_protocol"`
	SSLKeyExchange   *string        `json:"ssl_key_exchange"`
	SSLCipher        *string        `json:"ssl_cipher"`
	SSLHash          *string        `json:"ssl_hash"`
	ClientProperties map[string]any `json:"client_properties"`
	ConnectedAt      int64          `json:"connected_at"` // milliseconds since 1970
	// ProtocolDetails holds the columns specific to list_stomp_connections or list_mqtt_connections.
	ProtocolDetails map[string]any `json:"protocol_details,omitempty"`

	ReceivedBytes uint64  `json:"recv_oct"`
	ReceivedMove  details `json:"recv_oct_details"`
	Reads         uint64  `json:"recv_cnt"`
	SentBytes     uint64  `json:"send_oct"`
	SentMove      details `json:"send_oct_details"`
	Writes        uint64  `json:"send_cnt"`
	Pending       int     `json:"send_pend"` // bytes

	PeerCertSubject  *string `json:"peer_cert_subject"`
	PeerCertIssuer   *string `json:"peer_cert_issuer"`
	PeerCertSerial   *string `json:"peer_cert_serial_number"`
	PeerCertValidity *string `json:"peer_cert_validity"`
	erlangProcess
}

// names returns the values that the "name" query parameter can match. They include every name that the client chose.
func (c *Connection) names() []string {
	names := []string{c.Name, c.UserProvidedName, c.ContainerID}
	if id, ok := c.ClientProperties["client_id"].(string); ok && strings.Contains(c.Protocol, "MQTT") {
		names = append(names, id)
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// erlangProcess holds the Erlang process statistics that RabbitMQ reports for a connection or channel. In Warren they are always zero.
type erlangProcess struct {
	Reductions     uint64     `json:"reductions"`
	ReductionsMove details    `json:"reductions_details"`
	Garbage        minorCount `json:"garbage_collection"`
}

type minorCount struct {
	MinorGCs int `json:"minor_gcs"`
}

// DescribeConnection returns a connection's API representation. The "second" parameter is the time of the latest sample, in seconds.
func DescribeConnection(node string, i *core.Info, second int64, r *stats.Ranges) Connection {
	c := Connection{
		Name: i.Name, UserProvidedName: i.ClientName(), Node: node, VHost: i.VHost, User: i.User, WhoPerformed: i.User,
		Type: "network", Protocol: protocolOf(i), AuthMechanism: i.Mechanism, State: i.State, BlockedReason: i.Blocked,
		Channels: i.Channels, ChannelMax: int(i.ChannelMax), FrameMax: int64(i.FrameMax), Timeout: int(i.Heartbeat.Seconds()),
		ClientProperties: message.JSONTable(i.ClientProperties), ConnectedAt: i.ConnectedAt.UnixMilli(), ProtocolDetails: i.Details,
		ContainerID: i.ContainerID,
	}
	c.Host, c.Port = hostPort(i.Local)
	c.PeerHost, c.PeerPort = hostPort(i.Peer)
	if i.TLS != nil {
		version := protocolName(i.TLS.Version)
		exchange, cipher, hash := SuiteParts(i.TLS.CipherSuite)
		c.SSL, c.SSLProtocol, c.SSLKeyExchange, c.SSLCipher, c.SSLHash = true, &version, &exchange, &cipher, &hash
		c.describePeer(i.TLS.PeerCertificates)
	}
	if i.History != nil {
		f := i.History.Figures(stats.ConnectionSchema, i.Traffic, second, r)
		c.ReceivedBytes, c.SentBytes = i.Traffic[0], i.Traffic[1]
		c.ReceivedMove, c.SentMove = detail(stats.ConnectionSchema, &f, r, 0), detail(stats.ConnectionSchema, &f, r, 1)
		c.Reads, c.Writes, c.Pending = i.Reads, i.Writes, i.Pending
	}
	return c
}

// describePeer fills in the fields of the client's certificate, if there is one.
func (c *Connection) describePeer(chain []*x509.Certificate) {
	if len(chain) == 0 {
		return
	}
	subject, issuer, serial := chain[0].Subject.String(), chain[0].Issuer.String(), chain[0].SerialNumber.String()
	validity := timestamp(chain[0].NotBefore) + " - " + timestamp(chain[0].NotAfter)
	c.PeerCertSubject, c.PeerCertIssuer, c.PeerCertSerial, c.PeerCertValidity = &subject, &issuer, &serial, &validity
}

func hostPort(a net.Addr) (string, int) {
	if a == nil {
		return "", 0
	}
	host, port, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String(), 0
	}
	n, _ := strconv.Atoi(port) // 0 if the port is not a number
	return host, n
}

// queryOf returns the query for the objects in a scope.
func queryOf[T any](s *clientAPI, kind *clientlist.Kind[T], scope clientlist.Scope) clientlist.Query[T] {
	return clientlist.Query[T]{Kind: kind, Peers: s.peers, Memory: s.memory, Scope: scope}
}

// replyClients responds with the objects in a scope, and the samples that the request asks for.
func replyClients[T any](s *clientAPI, w http.ResponseWriter, r *http.Request, kind *clientlist.Kind[T], scope clientlist.Scope) (err error) {
	q := queryOf(s, kind, scope)
	if q.Ranges, err = ranges(r); err != nil {
		return err
	}
	return q.Reply(w, r)
}

// visibleClients selects the clients that the caller may see, within the virtual host and user in the URL path. The Gate has checked that
// the caller may see that user.
func visibleClients(ctx context.Context, p api.Params) clientlist.Scope {
	scope := clientlist.Scope{VHost: p["vhost"]}
	if user, named := p["user"]; named {
		scope.Users = []string{user}
	} else if caller := api.CallerOf(ctx); !caller.CanMonitor() {
		scope.Users = []string{caller.User()}
	}
	return scope
}

func (s *clientAPI) listConnections(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if v, named := p["vhost"]; named && !s.defs.HasVHost(v) {
		return api.ErrMissing
	}
	return replyClients(s, w, r, connectionKind, visibleClients(r.Context(), p))
}

// findConnection returns the connection named in the URL path. It fails if the caller may not access that connection.
func (s *clientAPI) findConnection(r *http.Request, p api.Params) (c Connection, err error) {
	sampling, err := ranges(r)
	if err != nil {
		return c, err
	}
	list := nodequery.Collect[Connection](r.Context(), s.peers, nodequery.Request{Kind: nodequery.Connections, Name: p["name"], Ranges: sampling})
	i := slices.IndexFunc(list, func(c Connection) bool { return c.Name == p["name"] }) // filter again here, because nodes with an older version ignore the name in the request
	if i < 0 {
		return c, api.ErrMissing
	}
	if caller := api.CallerOf(r.Context()); !caller.CanActOn(list[i].User, r.Method) {
		return c, api.Refuse(caller, errcode.MissingTag, "User not authorised to access object")
	}
	return list[i], nil
}

func (s *clientAPI) getConnection(w http.ResponseWriter, r *http.Request, p api.Params) error {
	c, err := s.findConnection(r, p)
	if err != nil {
		return err
	}
	return api.Reply(w, c)
}

// reason returns the text to send to clients that are disconnected by request r.
func reason(r *http.Request) string {
	if text := r.Header.Get("X-Reason"); text != "" {
		return strings.ToValidUTF8(text, "\uFFFD") // sent to other nodes as a protobuf string, which must be UTF-8
	}
	return "Closed via management plugin"
}

func (s *clientAPI) deleteConnection(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if _, err := s.findConnection(r, p); err != nil {
		return err
	}
	if !s.closeConnection(r.Context(), p["name"], reason(r)) { // either it has just closed, or its node did not respond
		if _, err := s.findConnection(r, p); err != nil {
			return err
		}
		return api.Unavailable(errors.New("the connection's node did not respond in time; try again"))
	}
	s.audit.Record(r, "connection.close", "connection", p["name"], "reason", reason(r))
	return api.Done(w, false)
}

func (s *clientAPI) deleteConnectionsOf(w http.ResponseWriter, r *http.Request, p api.Params) error {
	n := s.closeOfUser(r.Context(), p["user"], reason(r))
	s.audit.Record(r, "connections.close", "user", p["user"], "reason", reason(r), "connections", n)
	return api.Done(w, false)
}

// closeAll closes the connections in a scope on all nodes and returns the number closed. It warns of those that remain.
func (s *clientAPI) closeAll(ctx context.Context, scope clientlist.Scope, reason string) (n int) {
	ctx = context.WithoutCancel(ctx) // the user or virtual host is already deleted, and each query has its own timeout
	list := func() []clientlist.Key {
		keys, err := queryOf(s, connectionKind, scope).Keys(ctx)
		if err != nil {
			api.Warn(ctx, "connections may still be open: "+err.Error())
		}
		return keys
	}
	unconfirmed := make(map[string]bool)
	for _, c := range list() {
		if s.closeConnection(ctx, c.Connection, reason) {
			n++
		} else { // either it has just closed, or its node did not respond
			unconfirmed[c.Connection] = true
		}
	}
	if len(unconfirmed) > 0 {
		if open := slices.DeleteFunc(list(), func(c clientlist.Key) bool { return !unconfirmed[c.Connection] }); len(open) > 0 {
			api.Warn(ctx, fmt.Sprintf("%d connection(s) may still be open, because their nodes did not respond in time", len(open)))
		}
	}
	return n
}

func (s *clientAPI) closeOfUser(ctx context.Context, user, reason string) int {
	return s.closeAll(ctx, clientlist.Scope{Users: []string{user}}, reason)
}

// Owner is a connection that owns exclusive queues. ID matches topology.Queue.Owner.
type Owner struct {
	ID string `json:"id"`
	ConnectionDetails
}

// DescribeOwner converts a connection to an Owner.
func DescribeOwner(i *core.Info) Owner {
	o := Owner{ID: i.ID, ConnectionDetails: ConnectionDetails{Name: i.Name}}
	o.PeerHost, o.PeerPort = hostPort(i.Peer)
	return o
}

// protocolName returns Erlang's name for a TLS version, such as tlsv1.3.
func protocolName(version uint16) string {
	return strings.Replace(tls.VersionName(version), "TLS ", "tlsv", 1)
}

// SuiteParts splits a cipher suite into key exchange, cipher and hash. It uses Erlang's names, because operators filter by them.
func SuiteParts(id uint16) (exchange, cipher, hash string) {
	name := strings.ToLower(strings.TrimPrefix(tls.CipherSuiteName(id), "TLS_"))
	exchange, rest, old := strings.Cut(name, "_with_")
	if !old { // TLS 1.3 suites do not specify the key exchange
		exchange, rest = "any", name
	}
	end := max(0, strings.LastIndexByte(rest, '_'))
	cipher, hash = rest[:end], strings.TrimPrefix(rest[end:], "_")
	if strings.HasSuffix(cipher, "_gcm") || strings.HasSuffix(cipher, "_poly1305") {
		hash = "aead" // these ciphers have built-in authentication, so Erlang reports "aead" instead of a hash
	}
	return exchange, cipher, hash
}
