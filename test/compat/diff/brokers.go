package diff

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/warrenmq/warren/test/cluster"
)

// Broker is the target of a scenario: a running RabbitMQ node or Warren cluster.
type Broker struct {
	Addrs []string // AMQP addresses
	TLS   []string // AMQPS addresses, on a non-loopback interface if there is one

	Certificates Certificates // for TLS
	HTTP         string       // the management API's host:port; "" on Warren
	Ctl          []string     // the environment for rabbitmqctl

	warren  *cluster.Warren // nil for RabbitMQ
	clients []*http.Client  // one per node
}

// Plugins returns the RabbitMQ plugins to enable. All ship with Debian's package.
func Plugins() []string {
	return []string{
		"rabbitmq_management", "rabbitmq_consistent_hash_exchange", "rabbitmq_random_exchange",
		"rabbitmq_recent_history_exchange", "rabbitmq_sharding", "rabbitmq_jms_topic_exchange",
	}
}

// StartRabbitMQ starts one node with default settings. If WARREN_COMPAT_RABBITMQ is set, StartRabbitMQ reuses a running node instead. The
// variable must name a file written by the command test/compat/rabbitmq.
func StartRabbitMQ(ctx context.Context) (*Broker, func() error, error) {
	if file := os.Getenv("WARREN_COMPAT_RABBITMQ"); file != "" {
		b, err := os.ReadFile(file)
		var running Broker
		if err == nil {
			err = json.Unmarshal(b, &running)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("WARREN_COMPAT_RABBITMQ: %w", err)
		}
		running.clients = []*http.Client{{}}
		return &running, func() error { return nil }, running.checkVersion(ctx, reference)
	}
	return startRabbitMQ(ctx, "", reference)
}

// StartLatest starts one node of a newer RabbitMQ release. prefix is the root of its conda-forge installation.
func StartLatest(ctx context.Context, prefix string) (*Broker, func() error, error) {
	return startRabbitMQ(ctx, prefix, latest)
}

func startRabbitMQ(ctx context.Context, prefix, release string) (*Broker, func() error, error) {
	certs, err := newCertificates()
	if err != nil {
		return nil, nil, err
	}
	b, end, err := runRabbitMQ(ctx, certs, prefix, release)
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(string(certs)))
	}
	return b, func() error { return errors.Join(end(), os.RemoveAll(string(certs))) }, nil
}

func runRabbitMQ(ctx context.Context, certs Certificates, prefix, release string) (*Broker, func() error, error) {
	secure, err := outside()
	if err != nil {
		return nil, nil, err
	}
	set, err := cluster.RunRabbitMQWith(ctx, cluster.RabbitMQOptions{
		Size: 1, Plugins: Plugins(), Prefix: prefix,
		Config: "collect_statistics_interval = 500\n" + // milliseconds; by default, statistics lag by 5 s
			"listeners.ssl.default = " + secure + "\nssl_options.verify = verify_peer\nssl_options.cacertfile = " + certs.file("ca") +
			"\nssl_options.certfile = " + certs.file("server") + "\nssl_options.keyfile = " + certs.key("server") +
			"\nssl_options.fail_if_no_peer_cert = false\n", // newer Erlang releases default to true
	})
	if err != nil {
		return nil, nil, err
	}
	n := set.Nodes[0]
	b := &Broker{
		Addrs: set.Addrs(), TLS: []string{secure}, Certificates: certs,
		HTTP: n.HTTP, Ctl: n.Environment(), clients: []*http.Client{{}},
	}
	if err := b.checkVersion(ctx, release); err != nil {
		return nil, nil, errors.Join(err, set.Close())
	}
	return b, set.Close, nil
}

const (
	reference = "3.10." // baseline RabbitMQ release for Scenario.Delta
	latest    = "4.2."  // RabbitMQ release used by test/compat/latest
)

// checkVersion rejects an unexpected RabbitMQ release, because the expected differences (Scenario.Delta) apply to one release only.
func (b *Broker) checkVersion(ctx context.Context, release string) error {
	s := &S{ctx: ctx, broker: b}
	var answer struct {
		Version string `json:"rabbitmq_version"`
	}
	return s.guard(func() error {
		_, body := s.request(http.MethodGet, "/api/overview", nil)
		if err := json.Unmarshal(body, &answer); err != nil {
			return fmt.Errorf("RabbitMQ's overview: %w", err)
		}
		if !strings.HasPrefix(answer.Version, release) {
			return fmt.Errorf("this is RabbitMQ %s, and not the %sx that the scenarios are compared with", answer.Version, release)
		}
		return nil
	})
}

// StartWarren starts three nodes with the given extra arguments.
func StartWarren(ctx context.Context, args ...string) (*Broker, func() error, *cluster.Warren, error) {
	certs, err := newCertificates()
	if err != nil {
		return nil, nil, nil, err
	}
	b, w, err := runWarren(ctx, certs, args)
	if err != nil {
		return nil, nil, nil, errors.Join(err, os.RemoveAll(string(certs)))
	}
	return b, func() error { return errors.Join(w.Close(), os.RemoveAll(string(certs))) }, w, nil
}

func runWarren(ctx context.Context, certs Certificates, args []string) (*Broker, *cluster.Warren, error) {
	w, err := cluster.New(cluster.Options{Args: append([]string{
		"--tls-verify", "peer", "--tls-ca", certs.file("ca"), "--tls-cert", certs.file("server"), "--tls-key", certs.key("server"),
	}, args...)})
	if err != nil {
		return nil, nil, err
	}
	b := &Broker{Addrs: w.Addrs(), Certificates: certs, warren: w}
	for _, n := range w.Nodes {
		secure, err := outside()
		if err != nil {
			return nil, nil, errors.Join(err, w.Close())
		}
		n.Use("--tls-listen", secure)
		b.TLS = append(b.TLS, secure)
		socket := filepath.Join(n.Dir, "warren.sock")
		b.clients = append(b.clients, &http.Client{Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				var d net.Dialer
				return d.DialContext(ctx, "unix", socket)
			},
		}})
	}
	if err := w.Serve(ctx); err != nil {
		return nil, nil, errors.Join(err, w.Close())
	}
	return b, w, nil
}

// Save writes the connection details of a running RabbitMQ to a file, so that other processes can use the broker.
func (b *Broker) Save(file string) error {
	text, err := json.MarshalIndent(b, "", "\t")
	if err != nil {
		return fmt.Errorf("describe the broker: %w", err)
	}
	if err := os.WriteFile(file, append(text, '\n'), 0o644); err != nil {
		return fmt.Errorf("describe the broker: %w", err)
	}
	return nil
}
