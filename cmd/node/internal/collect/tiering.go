package collect

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node/internal/bucketclaim"
	"github.com/warrenmq/warren/cmd/node/internal/gauge"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/xslices"
)

// Tiering collects the statistics of the object store and of tiered streams. A node without a store reports them too, because it can
// lead a tiered stream.
type Tiering struct {
	Store *objectstore.Monitor   // nil if the node has none
	Claim *bucketclaim.Ownership // nil without a store
	Host  *group.Host
}

// Collect adds the metrics.
func (t Tiering) Collect(f *metrics.Families) {
	addObjectStore(f, t.Store)
	f.Gauge("warren_object_store_cache_bytes", "Memory that this node uses to cache remote stream messages.", float64(t.Host.ObjectCacheBytes()))
	f.Gauge("warren_object_store_ownership_in_doubt", "1 if this node neither uploads nor deletes objects, because its cluster may be a copy of another.",
		gauge.Of(t.Claim.Doubt() != ""))
	groups := xslices.Map(t.Host.Groups(), func(g *group.Group) group.TieringStatus { return g.Tiering() })
	addTiering(f, groups)
	addScrub(f, groups)
}

// The states of a store that are not the cause of a failure.
const (
	storeNone    = "none"
	storeUnknown = "unknown"
	storeWorking = "working"
)

var storeStates = []objectstore.Cause{
	storeNone, storeUnknown, storeWorking,
	objectstore.Unreachable, objectstore.Slow, objectstore.Denied, objectstore.NoBucket, objectstore.Full, objectstore.Failed,
}

func storeState(store *objectstore.Monitor) objectstore.Cause {
	if store == nil {
		return storeNone
	}
	switch s := store.Status(); {
	case s.Cause != "":
		return s.Cause
	case !s.Checked:
		return storeUnknown
	}
	return storeWorking
}

func addObjectStore(f *metrics.Families, store *objectstore.Monitor) {
	current := storeState(store)
	for _, state := range storeStates {
		f.Gauge("warren_object_store_state", "1 for the state of this node's object store, and 0 for the other states. "+
			"The state is none, unknown, working or the cause of a failure.", gauge.Of(state == current), "state", string(state))
	}
	var s objectstore.Stats
	if store != nil {
		s = store.Stats()
	}
	for _, op := range []objectstore.Op{objectstore.OpPut, objectstore.OpGet, objectstore.OpStat, objectstore.OpList, objectstore.OpDelete} {
		f.Counter("warren_object_store_requests_total", "Requests to the object store, by operation.", s.Requests[op], "operation", string(op))
		f.Counter("warren_object_store_failures_total", "Failed requests to the object store, by operation. A missing object is not a failure.",
			s.Failures[op], "operation", string(op))
	}
	f.Counter("warren_object_store_uploaded_bytes_total", "Bytes that this node has written to the object store.", s.BytesUp)
	f.Counter("warren_object_store_downloaded_bytes_total", "Bytes that this node has read from the object store, also to verify uploads.", s.BytesDown)
}

// addTiering omits the number of orphans until every leader has listed its objects.
func addTiering(f *metrics.Families, groups []group.TieringStatus) {
	var sum group.TieringStatus
	var delay time.Duration
	listed := true
	for _, g := range groups {
		sum.OffloadedSegments, sum.OffloadedBytes = sum.OffloadedSegments+g.OffloadedSegments, sum.OffloadedBytes+g.OffloadedBytes
		sum.DueBytes, sum.KeptFiles = sum.DueBytes+g.DueBytes, sum.KeptFiles+g.KeptFiles
		sum.AwaitingDeletion, sum.Orphans = sum.AwaitingDeletion+g.AwaitingDeletion, sum.Orphans+g.Orphans
		listed = listed && !g.Unlisted && (g.Listed || g.OffloadedSegments == 0)
		if !g.DueSince.IsZero() {
			delay = max(delay, time.Since(g.DueSince))
		}
	}
	f.Gauge("warren_tiering_remote_bytes", "Size of the messages in the object store, in the streams that this node leads.", float64(sum.OffloadedBytes))
	f.Gauge("warren_tiering_remote_segments", "Segments in the object store, in the streams that this node leads.", float64(sum.OffloadedSegments))
	f.Gauge("warren_tiering_waiting_bytes", "Size of the messages that are due for upload, in the streams that this node leads.", float64(sum.DueBytes))
	f.Gauge("warren_tiering_upload_delay_seconds", "Longest time for which a segment has been due for upload by this node.", delay.Seconds())
	f.Gauge("warren_tiering_pending_deletions", "Objects of removed messages that this node has yet to delete.", float64(sum.AwaitingDeletion))
	f.Gauge("warren_tiering_kept_files", "Uploaded segment files that this node keeps because it cannot see their objects.", float64(sum.KeptFiles))
	if listed {
		f.Gauge("warren_tiering_orphans", "Objects that no stream uses and that Warren keeps, in the queue groups that this node leads.", float64(sum.Orphans))
	}
}

func addScrub(f *metrics.Families, groups []group.TieringStatus) {
	var remaining uint64
	var failures int
	var ended []float64 // 0 for a group without a complete pass
	for _, g := range groups {
		remaining, failures = remaining+g.ScrubRemainingBytes, failures+g.ScrubFailures
		if g.OffloadedSegments > 0 {
			ended = append(ended, float64(max(g.ScrubbedAt.Unix(), 0)))
		}
	}
	oldest := 0.0
	if len(ended) > 0 {
		oldest = slices.Min(ended)
	}
	f.Gauge("warren_tiering_scrub_remaining_bytes", "Size of the objects that the current scrub has yet to verify, in the queue groups that this node leads.",
		float64(remaining))
	f.Gauge("warren_tiering_scrub_failures", "Objects that the latest scrub has found missing, corrupt or unreadable, in the queue groups that this node leads.",
		float64(failures))
	f.Gauge("warren_tiering_scrub_completed_timestamp_seconds", "Oldest time at which the latest scrub ended, among the queue groups with objects that this node leads. "+
		"It is 0 until each has completed one.", oldest)
}
