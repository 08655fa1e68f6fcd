package migrate

import (
	"context"
	"fmt"
	"maps"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
)

// RabbitMQ's deduplication plugin frees an ID when its message leaves the queue. Warren's default window keeps the ID, and would confirm
// and drop the application's next job. The migration therefore gives the plugin's queues the scope "queued". It uses an argument, which a
// redeclaration may omit, because a new policy would displace the queue's own.

const (
	holdsJobIDs = "has the deduplication-scope queued in Warren, so an ID is taken while its message is in the queue, as with RabbitMQ's plugin; " +
		"moved messages hold their IDs, and a message without x-deduplication-header is deduplicated by its message_id"
	losesScope = "remembers IDs after their acknowledgement if the application creates it again, as with an auto-delete queue; " +
		`to prevent that, set "deduplication-scope" to "queued" in its policy`
	keepsIDs = "remembers an ID after its acknowledgement, unlike RabbitMQ's plugin, so Warren confirms and drops the next job with that ID; "
)

// pluginQueues returns the selected queues that RabbitMQ's plugin deduplicates, by an argument or by a policy.
func (m *Migration) pluginQueues(ctx context.Context, selected file) (queues []spec.Object, err error) {
	if m.source.isWarren() {
		return nil, nil
	}
	source, _, err := simulate(ctx, level.Known, selected)
	if err != nil {
		return nil, fmt.Errorf("cannot check the definitions: %w", err)
	}
	for _, e := range selected.entries("queues") {
		if q := source.Queue(e.String("vhost"), e.String("name")); q != nil {
			if s := source.Settings(q); s.Deduplication.Enabled() && !s.Stream {
				queues = append(queues, e)
			}
		}
	}
	return queues, nil
}

// addQueuedScope adds the scope to the arguments of the plugin's queues. It must precede recoverTypes, which copies the arguments. It skips
// a queue that Warren already has without the scope, because an import cannot change arguments.
func (m *Migration) addQueuedScope(queues []spec.Object) {
	scope := setting.DeduplicationScope
	if m.target.level < scope.Level {
		return
	}
	unscoped := make(map[entryID]bool)
	for _, e := range m.target.definitions.entries("queues") {
		unscoped[idOf(e)] = spec.ObjectOf(e["arguments"])[scope.Name()] != "queued"
	}
	for _, e := range queues {
		if !unscoped[idOf(e)] {
			arguments := map[string]any{scope.Name(): "queued"}
			maps.Copy(arguments, spec.ObjectOf(e["arguments"]))
			e["arguments"] = arguments
		}
	}
}

// describePluginQueues reports how the plugin's queues deduplicate in Warren, whether or not this run imports them.
func (m *Migration) describePluginQueues(queues []spec.Object, after *topology.Topology) {
	scope := setting.DeduplicationScope
	for _, e := range queues {
		q, object := after.Queue(e.String("vhost"), e.String("name")), objectName("queue", e)
		if q == nil {
			continue
		}
		switch s := after.Settings(q); {
		case s.UniqueJobs:
			m.Plan.add(Differs, object, holdsJobIDs)
			if !policySetsQueuedScope(after, q) {
				m.Plan.add(Differs, object, losesScope)
			}
		case !s.Deduplication.Enabled():
		case m.target.level < scope.Level:
			m.Plan.add(Differs, object, keepsIDs+fmt.Sprintf("it cannot get the deduplication-scope queued, which needs cluster level %d, "+
				"because Warren is at level %d; upgrade all nodes before you migrate", scope.Level, m.target.level))
		default:
			m.Plan.add(Differs, object, keepsIDs+`set "deduplication-scope" to "queued" in its policy before you move its messages`)
		}
	}
}

func policySetsQueuedScope(t *topology.Topology, q *topology.Queue) bool {
	user, operator := t.QueuePolicies(q)
	return (user != nil && setting.IsJobScope(setting.DeduplicationScope.InDefinition(user.Definition))) ||
		(operator != nil && setting.IsJobScope(setting.DeduplicationScope.InDefinition(operator.Definition)))
}
