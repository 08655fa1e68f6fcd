package restore

import (
	"context"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/cmd/control"
)

func isMQTTQueue(n restore.Name) bool {
	return !n.Exchange && (strings.HasPrefix(n.Name, "mqtt-subscription-") || strings.HasPrefix(n.Name, "mqtt-share-"))
}

// subscription identifies an MQTT queue's binding, whatever its options.
type subscription struct {
	source, queue restore.Name
	key           string
}

func subscriptionOf(d definition) (s subscription, ok bool) {
	s.source, s.queue = d.ends()
	s.key = d.text("routing_key")
	return s, d.list == "bindings" && isMQTTQueue(s.queue)
}

// planSubscriptions adds the MQTT subscriptions that only the old primary has. A client that finds its session does not subscribe again,
// so it would otherwise receive nothing. A session that was connected since the promotion keeps its subscriptions, because its client may
// have changed them. The time of the promotion is nil if it is unknown.
func (r *run) planSubscriptions(ctx context.Context, p *plan, saved, live export, promoted *time.Time) error {
	existing, after := make(map[subscription]bool), newModel(live.definitions, p.definitions)
	used := make(map[string]map[string]bool) // by virtual host
	for _, d := range live.definitions {
		if s, ok := subscriptionOf(d); ok {
			existing[s] = true
		} else if d.list == "vhosts" {
			used[d.vhost()] = nil
		}
	}
	for _, d := range saved.definitions {
		s, ok := subscriptionOf(d)
		_, hasQueue := after.objects[s.queue]
		_, hasSource := after.objects[s.source]
		if !ok || existing[s] || !r.scope.has(s.queue) || !hasQueue || !(hasSource || strings.HasPrefix(s.source.Name, "amq.")) {
			continue
		}
		if queues, hasVHost := used[d.vhost()]; hasVHost && queues == nil {
			var err error
			if used[d.vhost()], err = r.usedSessions(ctx, d.vhost(), promoted); err != nil {
				return err
			}
		}
		if !used[d.vhost()][s.queue.Name] || r.status[s.queue].State == restore.Missing {
			p.definitions = append(p.definitions, d)
		}
	}
	return nil
}

// usedSessions returns the queue names of the MQTT sessions that may have been connected since the given time. A promotion sets the time
// of every session's disconnect to its own.
func (r *run) usedSessions(ctx context.Context, vhost string, since *time.Time) (map[string]bool, error) {
	var sessions []struct {
		Queue          string
		Connected      bool
		DisconnectedAt int64 `json:"disconnected_at"`
	}
	if err := r.get(ctx, control.Path("warren", "mqtt", "sessions", vhost), &sessions); err != nil {
		return nil, err
	}
	used := make(map[string]bool)
	for _, s := range sessions {
		used[s.Queue] = s.Connected || since == nil || s.DisconnectedAt > since.UnixMilli()
	}
	return used, nil
}
