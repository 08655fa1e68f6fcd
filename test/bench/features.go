//go:build linux

package bench

import (
	"context"
	"net/http"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
)

// FeatureWorkloads returns the Warren-only workloads of the feature table. A workload fails if its feature has no effect.
func FeatureWorkloads(duration time.Duration) []Workload {
	all := []Workload{
		{Name: "dedup", Size: kib, custom: againstPlainQueue(deduplication)},
		{Name: "groups", Size: kib, custom: againstPlainQueue(messageGroups)},
		{Name: "selectors", Size: kib, custom: againstPlainQueue(selectors)},
		{Name: "unique", Size: jobSize, custom: againstPlainQueue(uniqueJobs)},
		{Name: "max-unacked", Size: jobSize, custom: againstPlainQueue(maxUnacked)},
		{Name: "fair100", Size: jobSize, custom: againstPlainQueue(fairQueue(fewFairKeys))},
		{Name: "fair100k", Size: jobSize, custom: againstPlainQueue(fairQueue(manyFairKeys))},
		{Name: "tx", Size: kib, Queues: txQueues, custom: transactions(withinGroup)},
		{Name: "txacross", Size: kib, Queues: txQueues, custom: transactions(acrossGroups)},
		{Name: "ratequota", Size: kib, Window: openWindow, Rate: tenantRate, custom: rateQuota.measure},
		{Name: "bytequota", Size: kib, Window: openWindow, Rate: tenantRate, custom: storageQuota.measure},
		{Name: "scheduled", Size: backlogSize, Once: true, custom: measureScheduling},
	}
	for i, w := range all {
		all[i] = w.withDefaults(duration)
	}
	return all
}

// measureFunc takes one sample of a feature workload.
type measureFunc func(ctx context.Context, s *session, w Workload, r *Result) error

// add merges another phase of the same load into r. It combines the message counts, durations and CPU times.
func (r *Result) add(phase Result) {
	count := r.Count + phase.Count
	mean := func(a, b float64) float64 { return (a*float64(r.Count) + b*float64(phase.Count)) / float64(count) }
	r.CPU, r.ClientCPU = mean(r.CPU, phase.CPU), mean(r.ClientCPU, phase.ClientCPU)
	r.Count, r.Seconds, r.NodeRSS = count, r.Seconds+phase.Seconds, phase.NodeRSS
	r.PerSec = float64(count) / r.Seconds
	r.DeliveredPerSec = r.PerSec
	r.Packets.Add(phase.Packets)
	r.Syncs.Add(phase.Syncs)
}

// callAPI sends a request to a node's HTTP API. If response is not nil, it receives the decoded body.
func callAPI(ctx context.Context, n *cluster.Node, method, path, body string, response any) error {
	return httpcall.JSON(ctx, http.DefaultClient, method, "http://guest:guest@"+n.HTTP+"/api"+path, body, response)
}
