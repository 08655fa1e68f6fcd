package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/warrenmq/warren/test/ports"
)

// NATSOptions describes a NATS cluster with JetStream.
type NATSOptions struct {
	Binary     string // the nats-server executable
	Size       int
	SyncAlways bool // fsync every write instead of every two minutes
}

// RunNATS starts a NATS cluster whose nodes are named n1, n2 and so on. Node.AMQP holds the address for NATS clients.
// JetStream may still be electing its leader when RunNATS returns.
func RunNATS(ctx context.Context, o NATSOptions) (*Set, error) {
	return runSet("nats", func(s *Set) error { return s.startNATS(ctx, o) })
}

// natsConfig raises max_pending to hold a full prefetch of large messages. With the default, NATS would disconnect the consumer.
const natsConfig = `server_name: %s
listen: %q
max_pending: 512MB
jetstream { store_dir: %q, sync_interval: %q }
cluster { name: bench, listen: %q, routes: ["nats://%s"] }
`

func (s *Set) startNATS(ctx context.Context, o NATSOptions) error {
	addrs, err := ports.Addresses(2 * o.Size)
	if err != nil {
		return err
	}
	clients, routes := addrs[:o.Size], addrs[o.Size:]
	syncInterval := "2m"
	if o.SyncAlways {
		syncInterval = "always"
	}
	for i := range o.Size {
		name := fmt.Sprintf("n%d", i+1)
		dir := filepath.Join(s.Dir, name)
		config := fmt.Sprintf(natsConfig, name, clients[i], dir, syncInterval, routes[i], strings.Join(routes, `", "nats://`))
		if err := os.WriteFile(dir+".conf", []byte(config), 0o644); err != nil {
			return fmt.Errorf("write the configuration of %s: %w", name, err)
		}
		log, err := newLines(dir + ".log")
		if err != nil {
			return err
		}
		s.Nodes = append(s.Nodes, &Node{
			Name: name, AMQP: clients[i], Dir: dir, Log: log, readyLine: "Server is ready",
			argv: []string{o.Binary, "-c", dir + ".conf"}, env: os.Environ(),
		})
	}
	return s.Start(ctx)
}
