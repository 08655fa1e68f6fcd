package nodetest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/warrenmq/warren/cluster/membership/memnet"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/xslices"
)

// Cluster is a running cluster of one or more nodes.
type Cluster struct {
	// Nodes lists the nodes, including those that are killed or stopped.
	Nodes []*Node

	options options
	dir     string
	gossip  *memnet.Network // gossip stays in memory, so it needs no UDP ports
}

// Start starts a cluster, and returns when every node accepts clients and every queue group has a leader. It fails the test if the cluster
// does not start. The cluster is closed when the test ends.
func Start(tb testing.TB, options ...Option) *Cluster {
	tb.Helper()
	log := &testLog{out: tb.Output()}
	tb.Cleanup(log.close)
	logger := slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	c, err := New(slices.Concat([]Option{WithLogger(logger)}, options)...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		log.close() // the nodes would log each other's departure
		if err := c.Close(); err != nil {
			tb.Error(err)
		}
	})
	return c
}

// New is like Start, for TestMain and other code without a testing.TB. The caller must call Close.
func New(options ...Option) (*Cluster, error) {
	o, err := applyOptions(options)
	if err != nil {
		return nil, fmt.Errorf("nodetest: %w", err)
	}
	dir, err := os.MkdirTemp("", "warren")
	if err != nil {
		return nil, fmt.Errorf("nodetest: %w", err)
	}
	c := &Cluster{options: o, dir: dir, gossip: memnet.New(0)}
	if err := c.start(); err != nil {
		return nil, errors.Join(fmt.Errorf("nodetest: %w", err), c.Close())
	}
	return c, nil
}

func (c *Cluster) start() error {
	for i := range c.options.nodes {
		n := newNode(c, i)
		c.Nodes = append(c.Nodes, n)
		if err := n.reservePorts(); err != nil {
			return err
		}
	}
	if err := startAll(c.Nodes); err != nil {
		return err
	}
	for i, document := range c.options.definitions {
		if err := importDefinitions(c.Nodes[0].current().node.API(), document); err != nil {
			return fmt.Errorf("import of definitions %d of %d: %w", i+1, len(c.options.definitions), err)
		}
	}
	return nil
}

func importDefinitions(api http.Handler, document []byte) error {
	request := httptest.NewRequest(http.MethodPost, "/api/definitions", bytes.NewReader(document))
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	api.ServeHTTP(response, request)
	if response.Code >= http.StatusMultipleChoices {
		return fmt.Errorf("status %d: %s", response.Code, bytes.TrimSpace(response.Body.Bytes()))
	}
	return nil
}

// URL returns the AMQP URL of the first node.
func (c *Cluster) URL() string { return c.Nodes[0].URL() }

// URLs returns the AMQP URLs of all nodes.
func (c *Cluster) URLs() []string {
	return xslices.Map(c.Nodes, (*Node).URL)
}

// Restart starts all nodes that are killed or stopped, and waits until they are ready. Unlike Node.Restart, it also works if a majority of the
// nodes is down.
func (c *Cluster) Restart() error {
	down := slices.DeleteFunc(slices.Clone(c.Nodes), (*Node).running)
	if err := startAll(down); err != nil {
		return fmt.Errorf("nodetest: %w", err)
	}
	return nil
}

// Close stops all nodes and deletes their data. It also reports any node that failed while it was running.
func (c *Cluster) Close() error {
	for _, n := range c.Nodes {
		n.Kill()
	}
	errs := xslices.Map(c.Nodes, (*Node).close)
	if err := errors.Join(append(errs, os.RemoveAll(c.dir))...); err != nil {
		return fmt.Errorf("nodetest: %w", err)
	}
	return nil
}

// testLog writes to a test's log until it is closed. A write after the end of the test would panic.
type testLog struct {
	mu  sync.Mutex
	out io.Writer
}

func (l *testLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.out.Write(line)
}

func (l *testLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.out = io.Discard
}

// maxNodes is the size limit of a cluster. It is the same as for warren dev.
const maxNodes = 9

// An Option changes how a cluster is started.
type Option func(*options)

type options struct {
	nodes       int
	mqtt, stomp bool
	stream      bool
	definitions [][]byte
	configure   []func(*node.Config)
	logger      *slog.Logger
}

// WithNodes sets the number of nodes, from 1 to 9. The default is 1. A cluster needs three nodes to keep working after Node.Kill.
func WithNodes(n int) Option { return func(o *options) { o.nodes = n } }

// WithMQTT enables MQTT at Node.MQTTAddr, and over WebSocket at the path /ws/mqtt of Node.ManagementURL.
func WithMQTT() Option { return func(o *options) { o.mqtt = true } }

// WithSTOMP enables STOMP at Node.STOMPAddr, and over WebSocket at the path /ws/stomp of Node.ManagementURL.
func WithSTOMP() Option { return func(o *options) { o.stomp = true } }

// WithStreamProtocol enables the stream protocol at Node.StreamAddr.
func WithStreamProtocol() Option { return func(o *options) { o.stream = true } }

// WithDefinitions imports a JSON document in the format of export_definitions once the cluster has started. The default user and virtual host
// exist before the import. The option can be repeated, and the documents are imported in order.
func WithDefinitions(document []byte) Option {
	return func(o *options) { o.definitions = append(o.definitions, document) }
}

// WithConfig calls change with a node's settings before each start of that node. They begin as the server's defaults. The fields that this
// package fills in (the name, the data directory, the addresses and World) must stay as they are.
func WithConfig(change func(*node.Config)) Option {
	return func(o *options) { o.configure = append(o.configure, change) }
}

// WithLogger sends the nodes' logs to logger. By default, Start writes warnings and errors to the test's log, and New discards the logs.
func WithLogger(logger *slog.Logger) Option { return func(o *options) { o.logger = logger } }

func applyOptions(list []Option) (options, error) {
	o := options{nodes: 1}
	for _, apply := range list {
		apply(&o)
	}
	if o.nodes < 1 || o.nodes > maxNodes {
		return o, fmt.Errorf("WithNodes(%d): use 1 to %d nodes", o.nodes, maxNodes)
	}
	o.logger = cmp.Or(o.logger, slog.New(slog.DiscardHandler))
	return o, nil
}
