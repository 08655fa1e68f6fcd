package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// checkRestoredJobs restores a backup of the job queues into a new node, and checks which IDs are taken there.
func checkRestoredJobs(tb testing.TB, seed uint64, file []byte) error {
	c := newRegion(NewCluster(tb, seed, 1), "the restored node", 0)
	defer c.Close()
	if c.Start(); !c.AwaitReady(time.Minute) {
		return fmt.Errorf("%s is not ready: %v", c.site.Name, c.Failed())
	}
	ctx := context.Background()
	if err := c.site.RestoreVHost(ctx, workload.JobsVHost, file, func(text string) { tb.Logf("restore: %s", text) }); err != nil {
		return err
	}
	dropped, stored, err := promotion.JobProbe{
		Site: c.site, VHost: workload.JobsVHost, Queue: workload.UniqueJobsQueue,
		NewBody: func(id string) string { return id + " probe" },
		IDOf: func(body string) string {
			id, _, _ := strings.Cut(body, " ")
			return id
		},
	}.Run(ctx, append(workload.JobIDs(), "unused"))
	if testing.Verbose() {
		tb.Logf("seed %d: the restored queue had %d IDs taken and %d free", seed, dropped, stored)
	}
	return err
}
