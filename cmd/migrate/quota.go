package migrate

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/control"
)

// backlog is the size of the messages to move.
type backlog struct {
	bytes   int64
	partial bool // set if the source did not report the size of every queue
}

func (b backlog) with(j *job) backlog {
	q := j.listed
	return backlog{b.bytes + q.ReadyBytes, b.partial || j.isStream() || (q.Messages > 0 && q.ReadyBytes == 0)}
}

// planQuotas reports the storage quotas that could block the migration. It takes the queues already in Warren into account.
func (m *Migration) planQuotas(ctx context.Context, after *topology.Topology, existing []listedQueue) error {
	var all backlog
	needed, used := make(map[string]backlog), make(map[string]int64)
	for _, j := range m.jobs {
		if j.problem == "" {
			needed[j.vhost], all = needed[j.vhost].with(j), all.with(j)
		}
	}
	for _, q := range existing {
		used[q.VHost] += q.Bytes
	}
	for _, vhost := range after.VHosts() {
		m.Plan.checkQuota(fmt.Sprintf("vhost %q", vhost), after.Limits(vhost), used[vhost], needed[vhost])
	}
	if !m.target.namedUser {
		return nil
	}
	var users []struct {
		User         string
		Value, Usage map[string]int64
	}
	err := m.target.get(ctx, control.Path("user-limits"), &users)
	for _, u := range users {
		if u.User == m.target.uri.User() {
			m.Plan.checkQuota(fmt.Sprintf("user %q", u.User), u.Value, u.Usage[topology.MaxStoredBytes], all)
		}
	}
	return err
}

func (p *Plan) checkQuota(object string, limits map[string]int64, used int64, needed backlog) {
	limit, set := limits[topology.MaxStoredBytes]
	free := max(limit-used, 0)
	const text = "its quota max-stored-bytes has %d bytes free in Warren, and %s; the migration waits while the quota is full, so raise it first"
	switch {
	case !set || limit < 0:
	case needed.bytes > free:
		p.add(NotMoved, object, fmt.Sprintf(text, free, fmt.Sprintf("the messages need %d", needed.bytes)))
	case needed.partial:
		p.add(Differs, object, fmt.Sprintf(text, free, "the source does not report the size of all messages"))
	}
}
