package stall

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// observe calls the given function while a Monitor runs. It returns the reported states and the error from Monitor.Run.
func observe(t *testing.T, source Source, work func()) (states []State, err error) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		ended <- new(Monitor).Run(ctx, Config{
			Sources: []Source{source}, Changed: func(s State) { states = append(states, s) }, Logger: slog.New(slog.DiscardHandler),
		})
	}()
	work()
	time.Sleep(2 * recoveryTime)
	cancel()
	err = <-ended
	return states, err
}

func TestMonitor(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name       string
		operations []time.Duration
		threshold  time.Duration
		want       []State
		fatal      bool
	}{
		{name: "an idle disk is healthy"},
		{name: "a slow disk is healthy", operations: slices.Repeat([]time.Duration{950 * ms}, 100)},
		{name: "a stall is detected within 1.2 s", operations: []time.Duration{1250 * ms}, want: []State{Stalled, Recovering, Healthy}},
		{name: "a source can have its own threshold", operations: []time.Duration{9 * time.Second}, threshold: 10 * time.Second},
		{name: "a stall of 60 s is survived", operations: []time.Duration{time.Minute}, want: []State{Stalled, Recovering, Healthy}},
		{name: "stalls do not add up", operations: []time.Duration{40 * time.Second, 40 * time.Second}, want: []State{Stalled, Recovering, Stalled, Recovering, Healthy}},
		{name: "a longer stall is fatal", operations: []time.Duration{61 * time.Second}, want: []State{Stalled}, fatal: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var tracker Tracker
				got, err := observe(t, Source{Progress: tracker.Progress, Threshold: c.threshold}, func() {
					time.Sleep(ms)
					for _, d := range c.operations {
						tracker.Begin()
						time.Sleep(d)
						tracker.End()
					}
				})
				if !slices.Equal(got, c.want) || (err != nil) != c.fatal {
					t.Errorf("states %v and error %v, want %v and fatal=%v", got, err, c.want, c.fatal)
				}
			})
		})
	}
}

// A short stall_timeout must not stop a node whose healthy disk needs a few seconds to sync a snapshot.
func TestDiskStallTimeoutIsAtLeastTheStallDetectionThreshold(t *testing.T) {
	for operation, fatal := range map[time.Duration]bool{9 * time.Second: false, 11 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var tracker Tracker
			tracker.Begin()
			defer time.AfterFunc(operation, tracker.End).Stop()
			err := new(Monitor).Run(ctx, Config{
				Sources: []Source{{Progress: tracker.Progress, Threshold: 10 * time.Second}}, Timeout: 3 * time.Second,
				Changed: func(State) {}, Logger: slog.New(slog.DiscardHandler),
			})
			if (err != nil) != fatal {
				t.Errorf("an operation of %v: error %v, want fatal=%v", operation, err, fatal)
			}
		})
	}
}

func TestAProcessPauseIsNotAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		polls := 0
		progress := func() (uint64, bool) {
			if polls++; polls == 2 {
				time.Sleep(5 * time.Minute) // block the monitor too, as if the whole process were paused
			}
			return 0, polls <= 4
		}
		if got, err := observe(t, Source{Progress: progress}, func() { time.Sleep(6 * time.Minute) }); got != nil || err != nil {
			t.Errorf("states %v and error %v, want none", got, err)
		}
	})
}

func TestTrackerCountsWritesToWrappedStores(t *testing.T) {
	var tracker Tracker
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	stable := tracker.Stable(raft.NewInmemStore())
	must(stable.Set([]byte("k"), nil))
	must(stable.SetUint64([]byte("k"), 1))
	sink, err := tracker.Snapshots(raft.NewInmemSnapshotStore()).Create(1, 1, 1, raft.Configuration{}, 1, nil)
	must(err)
	_, err = sink.Write([]byte("x"))
	must(err)
	must(sink.Close())
	if completed, pending := tracker.Progress(); completed != 5 || pending {
		t.Errorf("Progress() = %d, %v, want 5, false", completed, pending)
	}
}
