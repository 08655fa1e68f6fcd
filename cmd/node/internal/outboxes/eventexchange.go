package outboxes

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// eventExchangeWait limits how long enabling the plugin waits for the event exchange to be declared. The declaration can be delayed in
	// a new cluster, which must first raise its cluster level.
	eventExchangeWait  = 3 * time.Second
	eventExchangePoll  = 50 * time.Millisecond
	eventExchangeRetry = 5 * time.Second
)

// ExchangeConfig holds the dependencies of an EventExchange.
type ExchangeConfig struct {
	VHost    string
	Outboxes *Outboxes
	Meta     *meta.Meta
	View     *view.View
	Apply    func(context.Context, topology.Command) (topology.Result, error)
	Logger   *slog.Logger
}

// EventExchange keeps amq.rabbitmq.event declared while its plugin is enabled.
type EventExchange struct {
	cfg   ExchangeConfig
	check chan struct{} // signaled when the exchange may be missing
}

// NewEventExchange returns an EventExchange. Call Watch before Run.
func NewEventExchange(cfg ExchangeConfig) *EventExchange {
	return &EventExchange{cfg: cfg, check: make(chan struct{}, 1)}
}

// Watch subscribes the exchange and the outboxes to changes of the definitions.
func (e *EventExchange) Watch() {
	e.cfg.Meta.Watch(func(changes []topology.Change) {
		e.cfg.Outboxes.Events.Changed(changes)
		e.cfg.Outboxes.Firehose.Changed(changes)
		if slices.ContainsFunc(changes, func(c topology.Change) bool { return c.Kind == topology.VHostAdded }) {
			wait.Signal(e.check)
		}
	})
	e.cfg.Meta.WatchGroups(func([]meta.GroupInfo) { wait.Signal(e.check) }) // also fires when the cluster level rises, which may allow the exchange to be declared
	e.cfg.Meta.Pair().Watch(func() { wait.Signal(e.check) })
}

// PluginsChanged turns events on or off. When turning them on, it waits up to eventExchangeWait for the exchange to be declared.
func (e *EventExchange) PluginsChanged(running []string) {
	enabled := slices.Contains(running, plugins.EventExchange)
	if changed := e.cfg.Outboxes.Events.SetEnabled(enabled); !changed || !enabled {
		return
	}
	if e.cfg.Meta.Pair().Get().Closed {
		e.cfg.Logger.Info("declaration of the event exchange postponed until the cluster admits clients", "vhost", e.cfg.VHost)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), eventExchangeWait)
	defer cancel()
	for {
		var err error
		if !e.cfg.View.HasVHost(e.cfg.VHost) {
			_, err = e.cfg.Apply(ctx, topology.DeclareVHost{VHost: topology.VHost{Name: e.cfg.VHost}})
		}
		if err = cmp.Or(err, e.canDeclare()); err == nil {
			err = e.declare(ctx)
		}
		if err == nil {
			return
		}
		wait.Sleep(ctx, eventExchangePoll)
		if ctx.Err() != nil {
			e.cfg.Logger.Warn("cannot declare the event exchange yet; it will be declared when that is possible", "vhost", e.cfg.VHost, "error", err)
			wait.Signal(e.check)
			return
		}
	}
}

// Run declares the exchange when the cluster level rises, the cluster opens, or the exchange's virtual host is re-created.
func (e *EventExchange) Run(ctx context.Context) error {
	var retry <-chan time.Time
	for {
		select {
		case <-e.check:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
		retry = nil
		if !e.cfg.Outboxes.Events.Enabled() || e.cfg.Meta.Pair().Get().Closed || e.canDeclare() != nil {
			continue
		}
		if err := e.declare(ctx); err != nil {
			e.cfg.Logger.Debug("cannot declare the event exchange; will retry", "error", err)
			retry = time.After(eventExchangeRetry)
		}
	}
}

func (e *EventExchange) canDeclare() error {
	if !e.cfg.View.HasVHost(e.cfg.VHost) {
		return fmt.Errorf("virtual host %s does not exist", e.cfg.VHost)
	}
	return level.Require("the event exchange", level.Third, e.cfg.Meta.Level())
}

func (e *EventExchange) declare(ctx context.Context) (err error) {
	x, missing := topology.NewEventExchange(e.cfg.VHost), false
	e.cfg.Meta.View(func(t *topology.Topology) { missing = t.Exchange(x.VHost, x.Name) == nil })
	if missing {
		_, err = e.cfg.Apply(ctx, topology.DeclareExchange{Exchange: x})
	}
	return err
}
