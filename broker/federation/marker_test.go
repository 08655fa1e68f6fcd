package federation

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/revert"
)

func (f *exchangeFixture) wantMarkers(want int) {
	f.t.Helper()
	got := 0
	f.up.view(func(up *topology.Topology) {
		for _, x := range up.Exchanges("/") {
			if strings.HasPrefix(x.Name, markerPrefix) {
				got++
			}
		}
	})
	if got != want {
		f.t.Errorf("the upstream has %d markers, want %d", got, want)
	}
}

func TestARevertOfTheUpstreamIsReportedAfterAnyNumberOfReconnects(t *testing.T) {
	for reconnects := range 5 {
		withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
			reverts := revert.NewRecord(slog.New(slog.DiscardHandler))
			f.provider.cfg.Reverts = reverts
			f.change(bind("a"))
			f.start()
			var snapshot []byte
			f.up.view(func(up *topology.Topology) { snapshot = up.AppendSnapshot(nil) })
			f.change(bind("b"))
			time.Sleep(checkInterval + time.Second)
			for range reconnects {
				f.stop(worker.ErrRestarted)
				f.start()
			}
			f.wantMarkers(1)
			f.stop(worker.ErrRestarted)
			if events := reverts.Events(); len(events) > 0 {
				t.Fatalf("%d reconnects are reported: %+v", reconnects, events)
			}

			restored, err := topology.RestoreTopology(snapshot)
			if err != nil {
				t.Fatal(err)
			}
			f.up.view(func(*topology.Topology) { f.up.Topology = restored })
			f.start()
			f.wantRoutes("A:a A:b")
			if events := reverts.Events(); len(events) != 1 {
				t.Errorf("after %d reconnects, got %+v, want one event", reconnects, events)
			}
			f.change(topology.ClearParameter{VHost: "/", Component: UpstreamComponent, Name: "u"})
			f.stop(worker.ErrDeleted)
			f.wantMarkers(0)
		})
	}
}

func TestALinkRunsWithoutAMarker(t *testing.T) {
	for name, prepare := range map[string]func(*exchangeFixture){
		"below level 7": func(f *exchangeFixture) { f.down.SetLevel(level.Sixth) },
		"refused": func(f *exchangeFixture) {
			f.up.intercept = func(m wire.Method) error {
				if b, binds := m.(*wire.ExchangeBind); binds && strings.HasPrefix(b.Source, markerPrefix) {
					return topology.ErrPreconditionFailed
				}
				return nil
			}
		},
	} {
		withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
			prepare(f)
			f.start()
			f.wantMarkers(0)
			if err := f.stop(worker.ErrShutdown); err != nil || f.handle.State() != worker.Running || string(f.checkpoint) != "B" {
				t.Errorf("%s: the link was %s with the checkpoint %q, and ended with %v", name, f.handle.State(), f.checkpoint, err)
			}
		})
	}
}

func TestARunningLinkGetsAMarkerAtLevel7(t *testing.T) {
	for _, refused := range []bool{false, true} {
		withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
			var attempts atomic.Int32
			f.up.intercept = func(m wire.Method) error {
				if b, binds := m.(*wire.ExchangeBind); binds && strings.HasPrefix(b.Source, markerPrefix) {
					if attempts.Add(1); refused {
						return topology.ErrPreconditionFailed
					}
				}
				return nil
			}
			f.down.SetLevel(level.Sixth)
			f.start()
			time.Sleep(checkInterval + time.Second)
			f.wantMarkers(0)
			f.down.view(func(*topology.Topology) { f.down.SetLevel(level.Seventh) })
			time.Sleep(3 * checkInterval)
			err := f.stop(worker.ErrShutdown)
			if marked := string(f.checkpoint) != "B"; err != nil || attempts.Load() != 1 || marked == refused {
				t.Errorf("refused=%t: %d attempts, the checkpoint %q and the error %v; want 1 attempt", refused, attempts.Load(), f.checkpoint, err)
			}
		})
	}
}
