package main

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/test/chaos"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

// campaigns returns a proof that runs the fault campaign with the failover workload, once for each kind of fault.
func campaigns(faults ...string) func(context.Context, *run) error {
	return func(ctx context.Context, r *run) error {
		binary, err := cluster.Binary()
		if err != nil {
			return err
		}
		duration := time.Duration(r.size(180, 5, 60)) * time.Second
		for _, fault := range faults {
			cfg := chaos.Config{Duration: duration, Seed: uint64(time.Now().Unix()), Nodes: 3, Warren: binary, Faults: []string{fault}, Workloads: []string{workload.Failover}}
			report, err := chaos.Run(ctx, cfg, r.out)
			if err != nil {
				return err
			}
			r.printf("%s", report)
			if report.Faults == 0 {
				return errors.Join(errors.New("the campaign injected no fault"), report.Err())
			}
			if err := report.Err(); err != nil {
				return err
			}
		}
		return nil
	}
}
