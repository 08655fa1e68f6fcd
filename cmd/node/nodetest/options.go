package nodetest

import (
	"fmt"
	"log/slog"

	"github.com/warrenmq/warren/cmd/node"
)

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

// WithConfig calls change with a node's settings before each start of that node. The fields that this package fills in (the name, the data
// directory, the addresses and World) must stay as they are.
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
	if o.logger == nil {
		o.logger = slog.New(slog.DiscardHandler)
	}
	return o, nil
}
