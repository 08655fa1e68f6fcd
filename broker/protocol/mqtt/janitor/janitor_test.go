package janitor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/mqttstate/memstore"
	"github.com/warrenmq/warren/broker/queue"
)

var errPending = errors.New("the outcome is not reported")

// fixture runs a Janitor with a fake publisher whose outcome can be set per client ID.
type fixture struct {
	t     *testing.T
	store *memstore.Store
	leads atomic.Bool
	log   bytes.Buffer

	mu       sync.Mutex
	outcomes map[string]error
	stamps   map[string][]queue.Stamp // publish stamps, by client
}

func withJanitor(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, store: memstore.New(nil).Node("a"), outcomes: make(map[string]error), stamps: make(map[string][]queue.Stamp)}
		f.leads.Store(true)
		j := New(Config{Store: f.store, Leads: f.leads.Load, Publish: f.publish, Logger: slog.New(slog.NewTextHandler(&f.log, nil))})
		go j.Run(t.Context())
		test(f)
	})
}

func (f *fixture) publish(_ context.Context, vhost string, wills []Will, outcomes confirm.Listener) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, w := range wills {
		if w.VHost != vhost {
			f.t.Errorf("a will of vhost %q was published in %q", w.VHost, vhost)
		}
		f.stamps[w.ClientID] = append(f.stamps[w.ClientID], w.Stamp)
		if err := f.outcomes[w.ClientID]; err != errPending {
			outcomes.Confirmed([]uint64{w.ID}, err)
		}
	}
}

func (f *fixture) published(clientID string) []queue.Stamp {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stamps[clientID]
}

func (f *fixture) setOutcome(clientID string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.outcomes[clientID] = err
}

func (f *fixture) release(vhost, clientID string, outcome error) {
	f.setOutcome(clientID, outcome)
	key := mqttstate.Key{VHost: vhost, ClientID: clientID}
	f.store.Submit(mqttstate.Open{Key: key, Connection: "c", Will: &mqttstate.Will{Message: mqttstate.Message{Topic: "t"}}}, nil)
	f.store.Submit(mqttstate.Remove{Key: key}, nil)
}

// expect waits for the given duration. It then checks the publish count of the client's will message and the number of pending wills.
func (f *fixture) expect(after time.Duration, clientID string, publishes, pending int) {
	f.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var stats mqttstate.Stats
	f.store.Read(func(s *mqttstate.State) { stats = s.Stats() })
	if got := len(f.published(clientID)); got != publishes || stats.PendingWills != pending {
		f.t.Fatalf("%s: %d publishes and %d pending wills, want %d and %d", clientID, got, stats.PendingWills, publishes, pending)
	}
}

func TestOnlyTheLeaderPublishes(t *testing.T) {
	withJanitor(t, func(f *fixture) {
		f.leads.Store(false)
		for i := range pieceSize + 1 {
			f.release(fmt.Sprint("v", i%3), fmt.Sprint(i), nil)
		}
		f.expect(time.Minute, "0", 0, pieceSize+1)
		f.leads.Store(true)
		f.expect(retryInterval, "0", 1, 0)
	})
}

func TestWillMessageRetriesAreIdempotentAndDoNotDelayOtherWills(t *testing.T) {
	withJanitor(t, func(f *fixture) {
		f.release("/", "slow", errPending)
		f.release("/", "failing", errors.New("no leader"))
		f.expect(0, "failing", 1, 2)
		f.release("/", "healthy", nil)
		f.expect(0, "healthy", 1, 2)
		f.expect(30*retryInterval, "failing", 31, 2)
		f.setOutcome("failing", nil)
		f.expect(5*retryInterval, "failing", 32, 1)
		f.expect(0, "slow", 1, 1)
		if stamps := f.published("failing"); stamps[0] != stamps[31] || stamps[0].Floor != f.published("slow")[0].Number {
			f.t.Errorf("stamps %+v and %+v", stamps[0], stamps[31])
		}
	})
}

func TestUnpublishableWillsAreDroppedAndLogged(t *testing.T) {
	withJanitor(t, func(f *fixture) {
		f.release("/", "lost", confirm.ErrLost)
		f.release("/", "invalid", ErrUnpublishable)
		f.expect(0, "invalid", 1, 0)
		f.release("/", "rejected", confirm.ErrRefused)
		f.expect(time.Minute, "rejected", maxRejections, 0)
		if n := strings.Count(f.log.String(), "MQTT will dropped"); n != 2 {
			f.t.Errorf("the log has %d dropped wills, want 2:\n%s", n, &f.log)
		}
	})
}
