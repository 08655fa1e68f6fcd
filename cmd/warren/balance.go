package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cmd/balance"
)

func balanceCommand() *cobra.Command {
	var nodes, ports, streamPorts []string
	cmd := &cobra.Command{
		Use:   "balance",
		Short: "Run a simple TCP load balancer in front of the nodes",
		Long: `Run a simple TCP load balancer in front of the nodes, for setups that have no other load balancer.
Each new connection goes to the reachable node with the fewest connections.

On a port of the stream protocol, the nodes take turns instead, because its clients reconnect until
they reach the node that they want. The nodes' ports 5552 and 5551 always count as such ports.

If only one port is forwarded, each node can be given as host:port.`,
		Example: `  warren balance --nodes node1,node2,node3 --port 5672 --port 15672
  warren balance --nodes 10.0.0.1,10.0.0.2 --port 80=15672
  warren balance --nodes 127.0.0.1:5552,127.0.0.1:5553 --stream-port 6000`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(streamPorts) > 0 && !cmd.Flags().Changed("port") {
				ports = nil
			}
			list, err := forwardings(nodes, ports, streamPorts)
			if err != nil {
				return err
			}
			return runBalancers(cmd.Context(), list)
		},
	}
	cmd.Flags().StringSliceVar(&nodes, "nodes", nil, "Host names or IP addresses of the nodes, comma separated")
	cmd.Flags().StringSliceVar(&ports, "port", []string{"5672"}, "Port to forward: PORT or LISTEN=NODE_PORT; repeatable")
	cmd.Flags().StringSliceVar(&streamPorts, "stream-port", nil, "Like --port, for the stream protocol")
	return cmd
}

// forwarding is the balancer of one port.
type forwarding struct {
	port string
	balance.Config
}

func forwardings(nodes, ports, streamPorts []string) (list []forwarding, err error) {
	for i, port := range slices.Concat(ports, streamPorts) {
		here, there, other := strings.Cut(port, "=")
		if !other {
			there = here
		}
		f := forwarding{here, balance.Config{Nodes: balance.ForEach(nodes, there), RoundRobin: i >= len(ports) || there == "5552" || there == "5551"}}
		for j, node := range nodes {
			if _, _, err := net.SplitHostPort(node); err != nil {
				continue
			}
			if other || len(ports)+len(streamPorts) > 1 {
				return nil, fmt.Errorf("node %s has a port; remove it, or forward only one port without =NODE_PORT", node)
			}
			f.Nodes[j] = node
		}
		list = append(list, f)
	}
	return list, nil
}

// runBalancers runs a load balancer on each port until ctx ends or a balancer fails.
func runBalancers(ctx context.Context, list []forwarding) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(list))
	var running sync.WaitGroup
	for i, f := range list {
		b, err := balance.New(f.Config)
		if err != nil {
			return err
		}
		ln, err := net.Listen("tcp", ":"+f.port)
		if err != nil {
			cancel()
			running.Wait()
			return fmt.Errorf("cannot listen on port %s: %w", f.port, err)
		}
		running.Go(func() {
			defer cancel() // one failure stops all balancers
			errs[i] = b.Run(ctx, ln)
		})
	}
	running.Wait()
	return errors.Join(errs...)
}
