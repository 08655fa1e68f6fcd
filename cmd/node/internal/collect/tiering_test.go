package collect

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
)

func TestAStoreIsNotWorkingUntilItHasResponded(t *testing.T) {
	var monitor *objectstore.Monitor
	collect := func(f *metrics.Families) { addObjectStore(f, monitor) }
	expectCollected(t, collect, `warren_object_store_state{state="none"} 1`, `warren_object_store_state{state="working"} 0`)

	store := new(memstore.Store)
	monitor = objectstore.NewMonitor(store, slog.New(slog.DiscardHandler))
	expectCollected(t, collect, `warren_object_store_state{state="unknown"} 1`, `warren_object_store_state{state="working"} 0`)

	store.SetFault(memstore.Failing(objectstore.NoBucket))
	if monitor.Delete(t.Context(), "key") == nil {
		t.Fatal("the fault had no effect")
	}
	expectCollected(t, collect, `warren_object_store_state{state="no_bucket"} 1`, `warren_object_store_failures_total{operation="delete"} 1`)
}

func TestOrphansAreOmittedUntilTheyAreKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		groups := []group.TieringStatus{
			{OffloadedSegments: 2, Listed: true, Orphans: 3, DueBytes: 5, DueSince: time.Now().Add(-time.Minute)},
			{OffloadedSegments: 1, Unlisted: true, DueBytes: 6, DueSince: time.Now().Add(-time.Second)},
			{KeptFiles: 4},
		}
		collect := func(f *metrics.Families) { addTiering(f, groups) }
		scraped := expectCollected(t, collect,
			"warren_tiering_remote_segments 3", "warren_tiering_waiting_bytes 11", "warren_tiering_upload_delay_seconds 60", "warren_tiering_kept_files 4")
		if strings.Contains(scraped, "warren_tiering_orphans") {
			t.Error("the orphans are reported although a leader has not listed its objects")
		}
		groups[1].OffloadedSegments = 0 // a group without remote segments can still have orphans
		if strings.Contains(expectCollected(t, collect), "warren_tiering_orphans") {
			t.Error("the orphans are reported although a leader without remote segments has not listed its objects")
		}
		groups[1].Listed, groups[1].Unlisted = true, false
		expectCollected(t, collect, "warren_tiering_orphans 3")
	})
}

func TestTheScrubIsAsOldAsItsOldestGroup(t *testing.T) {
	groups := []group.TieringStatus{
		{OffloadedSegments: 1, ScrubbedAt: time.Unix(70, 0), ScrubRemainingBytes: 5}, {OffloadedSegments: 1, ScrubbedAt: time.Unix(60, 0), ScrubFailures: 2}, {},
	}
	collect := func(f *metrics.Families) { addScrub(f, groups) }
	expectCollected(t, collect, "warren_tiering_scrub_completed_timestamp_seconds 60", "warren_tiering_scrub_remaining_bytes 5", "warren_tiering_scrub_failures 2")
	groups[2].OffloadedSegments = 1
	expectCollected(t, collect, "warren_tiering_scrub_completed_timestamp_seconds 0")
}
