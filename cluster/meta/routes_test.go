package meta

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

func bindTo(queue, key string) topology.Bind {
	return topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.direct", Destination: queue, RoutingKey: key}}
}

// A node's definitions show a change before its watchers, such as the routing table, have it.
func TestReadWaitsForTheLocalRoutingTable(t *testing.T) {
	bind := bindTo("q", "key")
	for name, read := range map[string]func(context.Context, *Meta) error{
		"repeated bind": func(ctx context.Context, m *Meta) error {
			_, err := m.Change(ctx, bind)
			return err
		},
		"lookup": func(ctx context.Context, m *Meta) error { return m.Lease().AwaitVisible(ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				c.startThreeVoters(nil)
				first, second := c.leader().running(), c.follower().running()
				_, err := first.Change(t.Context(), declare("q"))
				must(t, err)
				must(t, second.Lease().Await(t.Context(), time.Now()))
				var routed atomic.Bool
				notified := make(chan struct{})
				second.Watch(func(changes []topology.Change) {
					if slices.ContainsFunc(changes, func(c topology.Change) bool { return c.Kind == topology.BindingAdded }) {
						close(notified)
						time.Sleep(300 * time.Millisecond)
						routed.Store(true)
					}
				})
				_, _, err = first.Propose(t.Context(), bind)
				must(t, err)
				<-notified

				short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				if err := read(short, second); !errors.Is(err, ErrUnavailable) {
					t.Errorf("a read that ends before the routing table has the binding returned %v, want ErrUnavailable", err)
				}
				must(t, read(t.Context(), second))
				if !routed.Load() {
					t.Error("the read returned before the routing table had the binding")
				}
			})
		})
	}
}

func TestReadDoesNotWaitForAnotherVHost(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		first, second := c.leader().running(), c.follower().running()
		_, err := first.Change(t.Context(), topology.DeclareVHost{VHost: topology.VHost{Name: "other"}})
		must(t, err)
		notified, resume := make(chan struct{}), make(chan struct{})
		defer close(resume)
		second.Watch(func(changes []topology.Change) {
			if len(changes) == 1 && changes[0].Kind == topology.QueueAdded {
				close(notified)
				<-resume
			}
		})
		_, _, err = first.Propose(t.Context(), declare("q"))
		must(t, err)
		<-notified
		for vhost, want := range map[string]error{"other": nil, "/": ErrUnavailable} {
			short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			if err := second.Lease().AwaitVisibleIn(short, vhost); !errors.Is(err, want) {
				t.Errorf("a read of %q returned %v, want %v", vhost, err, want)
			}
			cancel()
		}
	})
}
