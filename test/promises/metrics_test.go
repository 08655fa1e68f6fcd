//go:build system

package promises

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

var (
	familyEntry = regexp.MustCompile(`(?m)^\t\{"(\w+)", (?:func\(s \*scrape|\(\*scrape)`)
	metricLine  = regexp.MustCompile(`(?m)^(\w+)(\{.*\})? `)
	labelName   = regexp.MustCompile(`[{,](\w+)="`)
)

// metricFamilies returns the valid "family" values of /metrics/detailed. It reads them from b's source, because no endpoint lists them.
func metricFamilies(t *testing.T, b build) (families []string) {
	source, err := os.ReadFile(filepath.Join(b.source, "broker", "metrics", "objects.go"))
	check(t, err)
	for _, m := range familyEntry.FindAllSubmatch(source, -1) {
		families = append(families, string(m[1]))
	}
	return families
}

// metrics returns the metric names and their label names for each endpoint.
func (s sample) metrics(t *testing.T, families []string) names {
	found := make(names)
	for _, path := range []string{"/metrics", "/metrics/per-object", "/metrics/memory-breakdown", "/metrics/detailed?family=" + strings.Join(families, "&family=")} {
		_, body := request(t, s.node.Metrics, "GET", path, "")
		endpoint, _, _ := strings.Cut(path, "?")
		for _, m := range metricLine.FindAllStringSubmatch(string(body), -1) {
			found[endpoint+": "+m[1]] = true
			for _, label := range labelName.FindAllStringSubmatch(m[2], -1) {
				found[endpoint+": "+m[1]+"{"+label[1]+"}"] = true
			}
		}
	}
	return found
}

// metricLiteral matches a metric name in Go source: either in a call that emits the metric, or in the table of deprecated names.
var metricLiteral = regexp.MustCompile(`(?:\.(?:Gauge|Counter|Histogram|Seconds)\(|"warren_\w+": +)"(\w+)"`)

// metricMarkers selects the files in which metricLiteral can match, which is much faster than matching all files.
var metricMarkers = []string{".Gauge(", ".Counter(", ".Histogram(", `.Seconds("`, `"warren_`}

// A healthy single node does not export every metric, because some metrics need followers, snapshots or faults. This test therefore
// searches the current binary for every metric name in the release's source code.
func TestCurrentBinaryContainsEveryMetricNameFromEarlierReleases(t *testing.T) {
	eachRelease(t, func(t *testing.T, released, current build) {
		binary, err := os.ReadFile(current.binary)
		check(t, err)
		want, got := make(names), make(names)
		check(t, filepath.WalkDir(released.source, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			if !slices.ContainsFunc(metricMarkers, func(marker string) bool { return bytes.Contains(source, []byte(marker)) }) {
				return err
			}
			for _, m := range metricLiteral.FindAllSubmatch(source, -1) {
				want[string(m[1])], got[string(m[1])] = true, bytes.Contains(binary, m[1])
			}
			return err
		}))
		want.require(t, append(released.since(level.Fourth, "warren_stream_segments_lost_total", "warren_mqtt_retained_stored_total"),
			"warren_raft_snapshot_bytes", "warren_log_damages_total")...)
		check(t, want.lacks(released.since(level.Fifth, "warren_standby_lag_seconds", "warren_stream_segment_set_aside_bytes")))
		check(t, want.lacks(released.since(level.Sixth, "warren_group_busy_seconds_total", "warren_queues_moving")))
		check(t, want.missing(got))
	})
}
