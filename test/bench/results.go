//go:build linux

package bench

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/bench/cloud"
)

// Result is one sample: one workload, measured once on one broker.
type Result struct {
	Broker   string `json:"broker"`
	Workload string `json:"workload"` // name of the workload or curve
	Setup    Setup  `json:"setup,omitempty"`
	Clients  int    `json:"clients,omitempty"` // of a pattern
	Round    int    `json:"round,omitempty"`   // samples of one workload with the same round were taken one after the other
	Error    string `json:"error,omitempty"`   // if set, the measured values are invalid

	// Load on the machine that the sample did not cause, as fractions of all cores.
	Steal  float64 `json:"steal,omitempty"`  // time that the hypervisor withheld
	Others float64 `json:"others,omitempty"` // CPU time of other processes, including the clusters that should be idle
	// Repeats is the number of extra attempts after a disturbed one. The sample is the least disturbed attempt.
	Repeats   int  `json:"repeats,omitempty"`
	Disturbed bool `json:"disturbed,omitempty"` // even that attempt was disturbed

	X       int    `json:"x,omitempty"`       // the position on a curve
	Stopped string `json:"stopped,omitempty"` // reason for ending the curve early at this point

	Count           int64         `json:"count"`                // number of deliveries; without consumers or with Workload.UsesEveryNode, number of messages, operations, queues or connections
	Seconds         float64       `json:"seconds"`              // elapsed time up to the last confirm and the last delivery
	PerSec          float64       `json:"per_second"`           // confirms per second while publishing, or operations or declarations per second
	DeliveredPerSec float64       `json:"delivered_per_second"` // measured only while the publishers run
	Backlog         int64         `json:"backlog"`              // number of deliveries still owed for confirmed messages when publishing ends
	P50             time.Duration `json:"p50_ns"`               // median latency from the intended send time to the confirm; for Latency, to the delivery
	P99             time.Duration `json:"p99_ns"`
	CPU             float64       `json:"cpu_us"`        // CPU microseconds of all nodes, divided by Count
	ClientCPU       float64       `json:"client_cpu_us"` // CPU microseconds of the load generator, divided by Count
	IdlePercent     float64       `json:"idle_percent"`  // idle CPU use of all nodes, as a percentage of one core
	NodeRSS         []int64       `json:"node_rss"`      // resident bytes of each node at the end of publishing

	// What the cloud profile delayed, summed over all nodes.
	Packets cloud.Tally `json:"packets,omitzero"`
	Syncs   cloud.Tally `json:"syncs,omitzero"`

	// RSS growth per connection, summed over all nodes. It is measured right after the last client connects, and again after a pause.
	KBPerNewConnection float64 `json:"kb_per_new_connection,omitempty"`
	KBPerConnection    float64 `json:"kb_per_connection,omitempty"`

	Baseline        *Result       `json:"baseline,omitempty"`           // result of the same load with the measured feature off, or without the competing tenant
	RSSGrowth       int64         `json:"rss_growth,omitempty"`         // largest RSS growth of any node, in bytes
	RSSGrowthAtRest int64         `json:"rss_growth_at_rest,omitempty"` // like RSSGrowth, but after the nodes have been idle
	PeakRSS         int64         `json:"peak_rss,omitempty"`           // highest RSS of any node since the cluster started, in bytes
	MaxLateness     time.Duration `json:"max_lateness_ns,omitempty"`    // longest delay from a scheduled message's due time to its delivery

	ControlP50 time.Duration `json:"control_p50_ns,omitempty"` // for Bulk, the control queue's median confirm latency; P50 is the quiet queue's
	// The longest gaps after a leader was killed.
	ConfirmPause  time.Duration `json:"confirm_pause_ns,omitempty"`
	DeliveryPause time.Duration `json:"delivery_pause_ns,omitempty"`
}

// megabytes returns the resident memory of all nodes.
func (r Result) megabytes() float64 {
	var sum int64
	for _, rss := range r.NodeRSS {
		sum += rss
	}
	return float64(sum) / 1e6
}

// The modes of a run.
const (
	ModeTable       = "table"
	ModeCurves      = "curves"
	ModeProtocols   = "protocols"
	ModeFeatures    = "features"
	ModeStreams     = "streams"
	ModeDisruptions = "disruptions"
)

// Report is everything that one run measured.
type Report struct {
	Mode     string        `json:"mode"`
	Date     time.Time     `json:"date"`
	Machine  Machine       `json:"machine"`
	Delays   Delays        `json:"cloud_delays,omitzero"`
	Brokers  []Broker      `json:"brokers"`
	Rounds   int           `json:"rounds"`      // samples per broker and workload
	Duration time.Duration `json:"duration_ns"` // of a sample's load; some workloads take a multiple
	// HeadlineRounds replaces Rounds, if it is larger, for the samples that a headline ratio compares.
	HeadlineRounds int           `json:"headline_rounds,omitempty"`
	Elapsed        time.Duration `json:"elapsed_ns,omitempty"` // of the whole run
	Retries        int           `json:"retries,omitempty"`    // failed samples of other brokers that were tried again
	// StepLimit is the time allowed to reach a curve's next point by adding queues, connections or messages.
	StepLimit time.Duration `json:"step_limit_ns,omitempty"`
	Samples   []Result      `json:"samples"`
}

// samples returns a broker's samples for a workload or curve, including failed samples.
func (r *Report) samples(broker, workload string) []Result {
	return slices.DeleteFunc(slices.Clone(r.Samples), func(s Result) bool { return s.Broker != broker || s.Workload != workload })
}

// Key identifies what a sample measured.
type Key struct {
	Workload string
	Setup    Setup
	Clients  int // of a pattern; otherwise 0
}

func (r Result) key() Key { return Key{r.Workload, r.Setup, r.Clients} }

// samplesOf returns a broker's samples with the given key, including failed samples.
func (r *Report) samplesOf(broker string, k Key) (samples []Result) {
	for _, s := range r.Samples {
		if s.Broker == broker && s.key() == k {
			samples = append(samples, s)
		}
	}
	return samples
}

// hasFailed reports whether one of a broker's samples with the given key has failed.
func (r *Report) hasFailed(broker string, k Key) bool {
	return slices.ContainsFunc(r.samplesOf(broker, k), func(s Result) bool { return s.Error != "" })
}

const maxRetries = 3 // per run

// allowRetry reports whether a broker's failed sample may be tried again, and counts the retry. One failure of another broker must not
// spoil a whole run, but a failure of Warren always counts.
func (r *Report) allowRetry(broker string) bool {
	if broker == IDWarren || broker == IDBefore || IsWarrenVariant(broker) || r.Retries == maxRetries {
		return false
	}
	r.Retries++
	return true
}

// disturbances returns how many samples were repeated, and how many stayed disturbed.
func (r *Report) disturbances() (repeated, disturbed int) {
	for _, s := range r.Samples {
		if s.Repeats > 0 {
			repeated++
		}
		if s.Disturbed {
			disturbed++
		}
	}
	return repeated, disturbed
}

func (r *Report) fileName() string { return r.Mode + "-" + r.Date.UTC().Format("20060102T150405Z") }

// Save writes the report to dir and returns the file's path. It atomically replaces an earlier copy of the same run.
func (r *Report) Save(dir string) (string, error) {
	data, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return "", fmt.Errorf("encode the results: %w", err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("save the results: %w", err)
	}
	path := filepath.Join(dir, r.fileName()+".json")
	if err := os.WriteFile(path+".tmp", append(data, '\n'), 0o644); err != nil {
		return "", fmt.Errorf("save the results: %w", err)
	}
	if err := os.Rename(path+".tmp", path); err != nil {
		return "", fmt.Errorf("save the results: %w", err)
	}
	return path, nil
}

// Load reads a file that Save wrote.
func Load(path string) (*Report, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read results: %w", err)
	}
	var r Report
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, fmt.Errorf("read results from %s: %w", path, err)
	}
	if !slices.Contains([]string{ModeTable, ModeCurves, ModeProtocols, ModeFeatures, ModeStreams, ModeDisruptions}, r.Mode) {
		return nil, fmt.Errorf("%s has the unknown mode %q; use a file that make bench saved", path, r.Mode)
	}
	return &r, nil
}
