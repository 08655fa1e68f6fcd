package bench

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// fixture runs the tool against an in-process broker on an in-memory network. All times are virtual,
// so the tests' latencies and rates are exact and do not depend on the machine.
type fixture struct {
	*testing.T
	cfg      Config
	broker   *coretest.Broker
	listener amqptest.Config
	network  *memconn.Network
	ctx      context.Context
	cancel   context.CancelFunc

	// The fields below are set by execute.
	run    *run
	log    strings.Builder
	result *Result
	err    error
}

func simulate(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, cfg: DefaultConfig(), broker: coretest.New(t), network: memconn.New()}
		f.cfg.URLs, f.cfg.SizeBytes = []string{"amqp://node1"}, stampBytes
		f.listener = amqptest.NewConfig(f.broker)
		f.ctx, f.cancel = context.WithCancel(t.Context())
		defer f.cancel()
		test(f)
	})
}

// execute runs the tool. The brokers node1 and node2 share their queues, like a cluster.
func (f *fixture) execute() {
	f.Helper()
	for _, address := range []string{"node1:5672", "node2:5672"} {
		ln, err := f.network.Listen(address)
		if err != nil {
			f.Fatal(err)
		}
		_, stop := amqptest.Run(f, ln, f.listener)
		defer stop()
	}
	var err error
	if f.run, err = newRun(f.cfg, &f.log); err != nil {
		f.Fatal(err)
	}
	dial := f.network.Dialer("client")
	f.run.dial = func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }
	f.run.newSleeper = newTimerSleeper
	f.result, f.err = f.run.execute(f.ctx)
	f.network.Kill("client")
}

// after schedules a function to run after d of virtual time.
func (f *fixture) after(d time.Duration, do func()) { time.AfterFunc(d, do) }

// wantOutcome checks the run's status and error. The error must contain text, or be nil if text is empty.
func (f *fixture) wantOutcome(status, text string) {
	f.Helper()
	if (f.err == nil) != (text == "") || (f.err != nil && !strings.Contains(f.err.Error(), text)) {
		f.Fatalf("got error %v, want %q\n%s", f.err, text, &f.log)
	}
	if (f.result == nil) != (status == "") || (f.result != nil && f.result.Status != status) {
		f.Fatalf("got result %+v, want status %q", f.result, status)
	}
}

func (f *fixture) wantMessages(want Messages) {
	f.Helper()
	if f.result.Messages != want {
		f.Errorf("got %+v, want %+v", f.result.Messages, want)
	}
}

func (f *fixture) wantWarning(text string) {
	f.Helper()
	if !strings.Contains(strings.Join(f.result.Warnings, "\n"), text) {
		f.Errorf("got warnings %q, want %q", f.result.Warnings, text)
	}
}

// wantNear checks that got is close to want, allowing for the histogram bucket width and the message interval.
func (f *fixture) wantNear(name string, got, want float64) {
	f.Helper()
	if got < want*0.97 || got > want*1.03 {
		f.Errorf("%s is %v, want %v", name, got, want)
	}
}

func (f *fixture) wantQueuesDeleted() {
	f.Helper()
	for _, name := range f.run.queues {
		if f.broker.Queue("/", name) != nil {
			f.Errorf("queue %s still exists", name)
		}
	}
}
