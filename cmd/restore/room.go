package restore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/control"
)

// amount is a number of messages and the size of their bodies.
type amount struct{ messages, bytes int64 }

func (a amount) plus(b amount) amount { return amount{a.messages + b.messages, a.bytes + b.bytes} }

// arrivals is what a restore has yet to append.
type arrivals struct {
	queues  map[restore.Name]amount // includes the messages that another queue forwards at once
	history []restore.Queue         // the x-recent-history exchanges
	vhosts  map[string]int64        // bytes
	owners  map[queue.Owner]int64   // bytes
}

// checkRoom describes each limit that appended messages would exceed, together with the messages that the cluster has now. A restore
// bypasses those limits, so the queue would then drop its other messages, or refuse its publishers.
func (r *run) checkRoom(ctx context.Context, p *plan) (losses []string, err error) {
	if p.after == nil || len(p.queues) == 0 {
		return nil, nil
	}
	a := arrivals{queues: make(map[restore.Name]amount), vhosts: make(map[string]int64), owners: make(map[queue.Owner]int64)}
	if err := r.reread(ctx, func(file io.Reader) error { return a.measure(file, p, r.status, time.Now()) }); err != nil {
		return nil, err
	}
	sizes := queueSizes{get: r.get, listed: make(map[string]bool), known: make(map[restore.Name]amount)}
	for _, name := range slices.SortedFunc(maps.Keys(a.queues), func(a, b restore.Name) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name, b.Name))
	}) {
		loss, err := r.checkLength(ctx, &sizes, name, p.after.settings(name), a.queues[name])
		if err != nil {
			return nil, err
		}
		if loss != "" {
			losses = append(losses, loss)
		}
	}
	replaced, err := r.checkHistories(ctx, a.history)
	if err != nil {
		return nil, err
	}
	exceeded, err := r.checkQuotas(ctx, &a)
	return slices.Concat(losses, replaced, exceeded), err
}

// measure reads the backup. It leaves out the messages that an earlier attempt has loaded.
func (a *arrivals) measure(file io.Reader, p *plan, status map[restore.Name]restore.Status, now time.Time) error {
	reader, err := backup.NewReader(file)
	if err != nil {
		return err
	}
	planned := namesOf(p.queues)
	for {
		record, err := reader.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if section, ok := record.(*backup.Queue); ok && planned[restore.NameOf(section)] && section.Messages() > 0 {
			if err := a.measureQueue(reader, *section, p.after, status[restore.NameOf(section)].Loaded, now); err != nil {
				return err
			}
		}
	}
}

func (a *arrivals) measureQueue(reader *backup.Reader, section backup.Queue, after *model, loaded uint64, now time.Time) error {
	name := restore.NameOf(&section)
	settings := after.settings(name)
	var stored, forwarded amount
	for read := uint64(0); read < section.Messages(); {
		record, err := reader.Next()
		m, ok := record.(*backup.Message)
		if !ok { // the Reader fails if a queue has fewer messages than announced
			return fmt.Errorf("read the messages of %v: %w", name, err)
		}
		if read += uint64(m.Ordinals()); read <= loaded {
			continue
		}
		size := amount{int64(m.Ordinals()), int64(len(m.Body))}
		a.vhosts[name.VHost] += size.bytes
		a.owners[m.Extensions.Owner()] += size.bytes
		if m.State == backup.Queued || (m.State == backup.Scheduled && m.Due <= now.UnixMilli()) {
			stored = stored.plus(size)
		}
		if m.State == backup.DeadLettered || (m.State == backup.Queued && hasExpired(m, settings, now)) {
			forwarded = forwarded.plus(size)
		}
	}
	route := routeOf(name.VHost, settings)
	switch section.Kind {
	case backup.KindHistory:
		a.history = append(a.history, restore.Queue{Name: name})
		return nil
	case backup.KindDelayed:
		route = deadLetterRoute{exchange: name}
	default:
		a.queues[name] = a.queues[name].plus(stored)
	}
	if forwarded.messages > 0 && section.Kind != backup.KindStream {
		for _, target := range route.targets(after) {
			a.queues[target] = a.queues[target].plus(forwarded)
		}
	}
	return nil
}

func hasExpired(m *backup.Message, s queue.Settings, now time.Time) bool {
	age := now.Sub(m.Enqueued)
	return (m.TTL >= 0 && m.TTL <= age) || (s.MessageTTL.Set && s.MessageTTL.N <= age.Milliseconds())
}

// checkLength describes how a queue would react to the added messages, or returns "" if it has room for them. Unacknowledged messages
// count, because they can be requeued.
func (r *run) checkLength(ctx context.Context, sizes *queueSizes, name restore.Name, s queue.Settings, added amount) (string, error) {
	if added.messages == 0 || !(s.MaxLength.Set || s.MaxLengthBytes.Set) {
		return "", nil
	}
	var has amount
	if r.status[name].State != restore.Missing {
		var err error
		if has, err = sizes.of(ctx, name); err != nil {
			return "", err
		}
	}
	effect := "would drop or dead-letter its oldest messages"
	if s.Stream {
		effect = "would remove its oldest messages"
	} else if s.Overflow != queue.DropHead {
		effect = "would reject publishes"
	}
	switch total := has.plus(added); {
	case s.MaxLength.Set && total.messages > s.MaxLength.N:
		return fmt.Sprintf("%v %s, because its %d message(s) and %d appended ones exceed its max-length of %d",
			name, effect, has.messages, added.messages, s.MaxLength.N), nil
	case s.MaxLengthBytes.Set && total.bytes > s.MaxLengthBytes.N:
		return fmt.Sprintf("%v %s, because its %d byte(s) and %d appended ones exceed its max-length-bytes of %d",
			name, effect, has.bytes, added.bytes, s.MaxLengthBytes.N), nil
	}
	return "", nil
}

// checkHistories finds the x-recent-history exchanges that have messages. Only a check for a restore that does not append reveals that.
func (r *run) checkHistories(ctx context.Context, exchanges []restore.Queue) (losses []string, err error) {
	if len(exchanges) == 0 {
		return nil, nil
	}
	before := maps.Clone(r.status)
	report, err := r.step(ctx, "check", exchanges)
	r.status = before
	for _, x := range report.Queues {
		if x.State == restore.Occupied {
			losses = append(losses, fmt.Sprintf("%v could replace its recent messages with older ones", x.Name))
		}
	}
	return losses, err
}

// checkQuotas describes the storage quotas that the appended messages would use up.
func (r *run) checkQuotas(ctx context.Context, a *arrivals) (losses []string, err error) {
	for _, list := range []string{"vhost-limits", "user-limits"} {
		var tenants []struct {
			VHost, User  string
			Value, Usage map[string]int64
		}
		if err := r.get(ctx, control.Path(list), &tenants); err != nil {
			return nil, fmt.Errorf("read the quotas: %w", err)
		}
		for _, t := range tenants {
			tenant, added := fmt.Sprintf("virtual host %q", t.VHost), a.vhosts[t.VHost]
			if list == "user-limits" {
				tenant, added = fmt.Sprintf("user %q", t.User), a.owners[queue.OwnerOf(t.User)]
			}
			limit, limited := t.Value[topology.MaxStoredBytes]
			if used := t.Usage[topology.MaxStoredBytes]; limited && limit >= 0 && added > 0 && used+added >= limit {
				losses = append(losses, fmt.Sprintf("the publishers of %s would be blocked, because its %d byte(s) and %d appended ones reach its %s of %d",
					tenant, used, added, topology.MaxStoredBytes, limit))
			}
		}
	}
	return losses, nil
}
