package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cmd/balance"
)

func balanceCommand() *cobra.Command {
	var nodes, ports []string
	cmd := &cobra.Command{
		Use:   "balance",
		Short: "Run a simple TCP load balancer in front of the nodes",
		Long: `Run a simple TCP load balancer in front of the nodes, for setups that have no other load balancer.
Each new connection goes to the reachable node with the fewest connections.`,
		Example: `  warren balance --nodes node1,node2,node3 --port 5672 --port 15672
  warren balance --nodes 10.0.0.1,10.0.0.2 --port 80=15672`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runBalancers(cmd.Context(), nodes, ports) },
	}
	cmd.Flags().StringSliceVar(&nodes, "nodes", nil, "Host names or IP addresses of the nodes, comma separated")
	cmd.Flags().StringSliceVar(&ports, "port", []string{"5672"}, "Port to forward: PORT or LISTEN_PORT=NODE_PORT; repeatable")
	return cmd
}

// runBalancers runs a load balancer on each port until ctx ends or a balancer fails.
func runBalancers(ctx context.Context, nodes, ports []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(ports))
	var running sync.WaitGroup
	for i, port := range ports {
		here, there, other := strings.Cut(port, "=")
		if !other {
			there = here
		}
		b, err := balance.New(balance.Config{Nodes: balance.ForEach(nodes, there)})
		if err != nil {
			return err
		}
		ln, err := net.Listen("tcp", ":"+here)
		if err != nil {
			cancel()
			running.Wait()
			return fmt.Errorf("cannot listen on port %s: %w", here, err)
		}
		running.Go(func() {
			defer cancel() // one failure stops all balancers
			errs[i] = b.Run(ctx, ln)
		})
	}
	running.Wait()
	return errors.Join(errs...)
}
