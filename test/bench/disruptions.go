//go:build linux

package bench

import (
	"fmt"
	"slices"
	"time"
)

// DisruptionDuration is the default duration of a sample of DisruptionWorkloads, and the shortest that the documentation shows.
const DisruptionDuration = 2 * time.Second

var (
	quietLatency      = figure{"Quiet queue's confirm p50, ms", confirmP50.value, false}
	controlLatency    = figure{"Control queue's confirm p50, ms", func(r Result) float64 { return millis(r.ControlP50) }, false}
	quietSlowdown     = figure{"Quiet ÷ control", func(r Result) float64 { return float64(r.P50) / float64(r.ControlP50) }, false}
	bulkThroughput    = figure{"Bulk messages/s", throughput.value, true}
	pauseInConfirms   = figure{"Pause in confirms, ms", func(r Result) float64 { return millis(r.ConfirmPause) }, false}
	pauseInDeliveries = figure{"Pause in deliveries, ms", func(r Result) float64 { return millis(r.DeliveryPause) }, false}
)

// DisruptionWorkloads returns the workloads that show how much a queue's clients notice a bulk publisher or the loss of a leader.
func DisruptionWorkloads(duration time.Duration) (all []Workload) {
	for _, setup := range []Setup{Local, Cloud} {
		for _, w := range []Workload{
			{Name: "bulk-256k", Size: 256 * kib, Publishers: 1, Window: largeBulkWindow},
			{Name: "bulk-256k-32", Size: 256 * kib, Publishers: 32, Window: largeBulkWindow / 32},
			{Name: "bulk-1000", Size: 1000, Publishers: 1, Window: smallBulkWindow},
			{Name: "bulk-1000-32", Size: 1000, Publishers: 32, Window: smallBulkWindow / 32},
		} {
			w.Kind, w.Setup = Bulk, setup
			w = w.withDefaults(duration)
			w.Warm = duration / 4 // the publishers fill their windows
			all = append(all, w)
		}
	}
	return append(all, Workload{Name: "failover", Kind: Failover, Size: kib, Rate: failoverRate}.withDefaults(duration))
}

// DisruptionTable renders the results of DisruptionWorkloads as Markdown.
func (r *Report) DisruptionTable() string {
	return r.table(r.rows(func(row) bool { return true }), row.title)
}

// PublishDisruptions updates only the table of disruptions on the reference page. root is the repository's directory.
func PublishDisruptions(root string, r *Report) error {
	r = r.withoutBefore()
	if err := r.checkDuration(DisruptionDuration); err != nil {
		return err
	}
	local := slices.DeleteFunc(DisruptionWorkloads(0), func(w Workload) bool { return w.Setup != Local }) // the cloud profile is optional
	if err := r.checkSamples(append(local, r.measured()...), IDRabbitMQ, IDWarren); err != nil {
		return err
	}
	sampling := fmt.Sprintf("- **Samples:** %d per broker and workload, with `-duration %v`.\n", r.Rounds, r.Duration)
	text := r.setup() + sampling + r.disturbanceNotes() + "\n" + r.DisruptionTable()
	return write(root, map[string]sections{referencePage: {"disruptions": text}}, nil)
}
