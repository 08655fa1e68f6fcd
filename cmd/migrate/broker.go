package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/cmd/control"
)

const dialTimeout = 30 * time.Second

// broker describes the source or the target of a migration.
type broker struct {
	Endpoint
	title, flag string // display name and name of the AMQP address flag, both for error messages

	id          string // identifies the cluster
	level       uint64 // Warren's cluster level
	overview    overview
	definitions file
	uri         amqpclient.URI // set by findAMQP
	namedUser   bool           // Endpoint.AMQP names a user
}

type overview struct {
	Product      string     `json:"product_name"`
	Version      string     `json:"rabbitmq_version"`
	ClusterName  string     `json:"cluster_name"`
	Node         string     `json:"node"`
	Listeners    []listener `json:"listeners"`
	NoStatistics bool       `json:"disable_stats"`
}

type listener struct {
	Node     string `json:"node"`
	Protocol string `json:"protocol"`
	Address  string `json:"ip_address"`
	Port     int    `json:"port"`
}

// queueName identifies a queue.
type queueName struct{ vhost, name string }

func (q queueName) String() string { return fmt.Sprintf("queue %q in vhost %q", q.name, q.vhost) }

// listedQueue is a queue as listed by the HTTP API. RabbitMQ's message counts in this list can be stale or missing. Only listedQueue.totals
// can prove that the queue is empty.
type listedQueue struct {
	VHost      string `json:"vhost"`
	Name       string `json:"name"`
	Type       string `json:"type"`
	Exclusive  bool   `json:"exclusive"`
	AutoDelete bool   `json:"auto_delete"`
	Messages   int64  `json:"messages"`
	Bytes      int64  `json:"message_bytes"`
	ReadyBytes int64  `json:"message_bytes_ready"`
	Consumers  int64  `json:"consumers"`

	totals totals // set by sourceQueues
}

const queueColumns = "?columns=vhost,name,type,exclusive,auto_delete,messages,message_bytes,message_bytes_ready,consumers"

func inspect(ctx context.Context, e Endpoint, title, flag string) (*broker, error) {
	b := &broker{Endpoint: e, title: title, flag: flag}
	if err := b.get(ctx, control.Path("overview"), &b.overview); err != nil {
		return nil, err
	}
	path := control.Path("definitions")
	if b.isWarren() {
		path += "?exact=true"
	}
	text, err := e.API.Read(ctx, path)
	if err != nil {
		return nil, b.readError(err)
	}
	if b.definitions, err = parseFile(text); err != nil {
		return nil, b.readError(err)
	}
	if !b.isWarren() {
		b.id = cmp.Or(b.definitions.find("global_parameters", "", "internal_cluster_id").String("value"), b.overview.ClusterName)
		if b.overview.NoStatistics {
			err = b.findListeners(ctx)
		}
		return b, err
	}
	var status control.Status // get the cluster ID from the status, because an earlier import may have copied internal_cluster_id from the source
	err = b.get(ctx, control.Path("warren", "status"), &status)
	b.id, b.level = status.ClusterID, status.Level
	return b, err
}

func (b *broker) isWarren() bool { return b.overview.Product == "Warren" }

func (b *broker) get(ctx context.Context, path string, into any) error {
	return b.readError(b.API.Get(ctx, path, into))
}

func (b *broker) readError(err error) error {
	refusal, refused := errors.AsType[*control.Refusal](err)
	switch {
	case err == nil:
		return nil
	case refused && refusal.Code == http.StatusUnauthorized && b.Password == "" && b.title == "the source":
		return fmt.Errorf("%s at %s refused user %q without a password; set WARREN_FROM_PASSWORD or --from-password-file: %w", b.title, b.API.Place(), b.User, err)
	case strings.Contains(err.Error(), `malformed HTTP response "AMQP`): // net/http has no type for this error
		return fmt.Errorf("the address of %s, %s, is an AMQP port; use the port of its HTTP API, usually 15672: %w", b.title, b.API.Place(), err)
	case refused && (refusal.Code == http.StatusUnauthorized || refusal.Code == http.StatusForbidden):
		return fmt.Errorf("%s at %s refused user %q, who needs a valid password and the administrator tag: %w", b.title, b.API.Place(), b.User, err)
	}
	return fmt.Errorf("cannot read the HTTP API of %s at %s: %w", b.title, b.API.Place(), err)
}

func (b *broker) queues(ctx context.Context) (list []listedQueue, err error) {
	err = b.get(ctx, control.Path("queues")+queueColumns, &list)
	return list, err
}

// findAMQP sets the AMQP URI. It uses the credentials in Endpoint.AMQP, and falls back to the HTTP API credentials.
// The argument is the virtual host to migrate, or "" for all.
func (b *broker) findAMQP(selected string) (err error) {
	address := b.AMQP
	if address == "" {
		if address, err = b.listenerURI(); err != nil {
			return err
		}
	}
	if b.uri, err = amqpclient.ParseURI(address); err != nil {
		return fmt.Errorf("invalid %s: %w", b.flag, err)
	}
	if b.uri.Local() {
		return fmt.Errorf("%s needs a host, as in amqp://host:5672", b.flag)
	}
	if vhost := b.uri.VHost(); vhost != "/" && vhost != selected {
		return fmt.Errorf("%s must not name a virtual host; select one with --vhost, which keeps its name in Warren", b.flag)
	}
	b.namedUser = b.uri.User() != ""
	switch {
	case !b.namedUser:
		b.uri = b.uri.WithCredentials(b.User, b.Password)
	case !b.uri.HasPassword(): // the URI may omit the password, to keep it off the command line
		b.uri = b.uri.WithCredentials(b.uri.User(), b.Password)
	}
	return nil
}

// listenerURI combines the host of the HTTP API with the port of an AMQP listener. If the HTTP API uses TLS, only a TLS listener qualifies.
// This keeps the password from being sent in cleartext unexpectedly.
func (b *broker) listenerURI() (string, error) {
	api := &url.URL{Scheme: "http", Host: "localhost"}
	if !b.API.IsLocal() {
		var err error
		if api, err = url.Parse(b.API.Place()); err != nil {
			return "", err
		}
	}
	protocols := []string{"amqp", "amqp/ssl"}
	if api.Scheme == "https" {
		protocols = protocols[1:]
	}
	for _, protocol := range protocols {
		for _, l := range b.overview.Listeners {
			if l.Protocol != protocol || l.Node != b.overview.Node || l.Port == 0 {
				continue
			}
			host := api.Hostname()
			if ip := net.ParseIP(l.Address); b.API.IsLocal() && ip != nil && !ip.IsUnspecified() {
				host = l.Address
			}
			scheme := map[string]string{"amqp": "amqp://", "amqp/ssl": "amqps://"}[protocol]
			return scheme + net.JoinHostPort(host, strconv.Itoa(l.Port)), nil
		}
	}
	if b.overview.NoStatistics {
		return "", fmt.Errorf("%s does not report its AMQP port, because its statistics are off; set its AMQP address with %s", b.title, b.flag)
	}
	return "", fmt.Errorf("%s reports no listener for %s; set its AMQP address with %s", b.title, protocols[0], b.flag)
}

// dial opens an AMQP connection to a virtual host. It marks every error as fatal to the migration, except for a refused login.
func (b *broker) dial(ctx context.Context, vhost string) (*amqpclient.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := amqpclient.Dial(ctx, b.uri.WithVHost(vhost), amqpclient.Config{Name: "warrenctl migrate", TLS: b.TLS, UncheckedProperties: true})
	if _, refused := errors.AsType[*amqpclient.Error](err); refused {
		return nil, fmt.Errorf("%s refused the AMQP login: %w", b.title, err)
	} else if err != nil {
		// Use %v instead of %w, so that a dial timeout is not mistaken for the command's timeout.
		return nil, fatal{fmt.Errorf("cannot connect to %s at %s: %v; if that address is wrong, set %s", b.title, b.uri, err, b.flag)}
	}
	return conn, nil
}

// findListeners discovers RabbitMQ's listeners when statistics are disabled and the overview omits them. It relies on listener health
// checks, whose failure responses list the node's protocols and ports. The responses do not say which protocol uses which port, so only
// standard ports are recognized.
func (b *broker) findListeners(ctx context.Context) error {
	var active struct {
		Protocols []string
		Ports     []int
	}
	for _, path := range []string{control.Path("health", "checks", "protocol-listener", "none"), control.Path("health", "checks", "port-listener", "0")} {
		_, err := b.API.Read(ctx, path)
		if refusal, refused := errors.AsType[*control.Refusal](err); refused && refusal.Code == http.StatusServiceUnavailable && json.Valid(refusal.Body) {
			err = json.Unmarshal(refusal.Body, &active)
		} else if refused {
			return nil // an old RabbitMQ or a proxy refused the check, so the operator must specify the AMQP address
		}
		if err != nil {
			return b.readError(err)
		}
	}
	for _, protocol := range active.Protocols {
		l := listener{Node: b.overview.Node, Protocol: protocol}
		if port := map[string]int{"amqp": 5672, "amqp/ssl": 5671, "stream": 5552, "stream/ssl": 5551}[protocol]; slices.Contains(active.Ports, port) {
			l.Port = port
		}
		b.overview.Listeners = append(b.overview.Listeners, l)
	}
	return nil
}
