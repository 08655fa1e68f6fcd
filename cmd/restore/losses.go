package restore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/internal/xmaps"
)

// lossHorizon is the assumed time to finish the restore and start the consumers. A message that expires sooner counts as lost.
const lossHorizon = time.Hour

// LossError lists the queues that would lose restored messages because the cluster differs from the backup, or that lack the room for
// appended ones.
type LossError struct{ Losses []string }

func (e *LossError) Error() string { return strings.Join(e.Losses, "; ") }

// risk describes a queue that may lose messages. Compared with the backup, the restored queue has stricter limits or fewer dead-letter
// routes.
type risk struct {
	name       restore.Name
	saved, now queue.Settings
	noRoute    string // describes a missing dead-letter route

	// These fields describe the queue's messages in the backup.
	messages, bytes, deadLetters int64
	oldest                       time.Duration // age of the oldest message at the end of lossHorizon
	expiring                     bool          // true if any per-message TTL expires within lossHorizon
}

// findRisks compares the backed-up and post-restore settings of each queue in the plan.
func findRisks(p *plan, saved, live export) (risks []*risk) {
	before, after := newModel(saved.definitions), newModel(live.definitions, p.definitions, p.bindings)
	gaps := make(map[deadLetterRoutes]string) // a cache, because many queues share one dead-letter exchange
	for _, q := range p.queues {
		if q.Exchange {
			continue
		}
		r := &risk{name: q.Name, saved: before.settings(q.Name), now: after.settings(q.Name)}
		routes := deadLetterRoutes{routeOf(q.VHost, r.saved), routeOf(q.VHost, r.now)}
		if _, known := gaps[routes]; !known {
			gaps[routes] = routes.gap(before, after)
		}
		r.noRoute = gaps[routes]
		if r.noRoute != "" || (q.Messages > 0 && dropLimits(r.saved) != dropLimits(r.now)) {
			risks = append(risks, r)
		}
	}
	return risks
}

// deadLetterRoute is zero for a queue without a dead-letter exchange.
type deadLetterRoute struct {
	exchange restore.Name
	key      string
	hasKey   bool
}

func routeOf(vhost string, s queue.Settings) deadLetterRoute {
	if !s.DeadLetters {
		return deadLetterRoute{}
	}
	return deadLetterRoute{restore.Name{VHost: vhost, Name: s.DeadLetterExchange, Exchange: true}, s.DeadLetterKey, s.HasDeadLetterKey}
}

func (r deadLetterRoute) targets(m *model) []restore.Name {
	if r.hasKey {
		return m.reach(r.exchange, &r.key)
	}
	return m.reach(r.exchange, nil)
}

type deadLetterRoutes struct{ saved, now deadLetterRoute }

// gap describes a dead-letter target queue that is reachable in the backup but would not be after the restore. It returns "" if there is no
// such queue, or if the queue's dead-letter route has changed and the new route reaches at least one queue.
func (r deadLetterRoutes) gap(before, after *model) string {
	reached := xmaps.SetOf(r.now.targets(after))
	missing := slices.DeleteFunc(r.saved.targets(before), func(n restore.Name) bool { return reached[n] })
	if len(missing) == 0 || (r.saved != r.now && len(reached) > 0) {
		return ""
	}
	return fmt.Sprintf("no dead-letter route through exchange %q to queue %q", r.saved.exchange.Name, missing[0].Name)
}

// The limits that remove messages.
const (
	limitLength = iota
	limitBytes
	limitTTL
	limitAge
	limitExpires
	limitKinds
)

func dropLimits(s queue.Settings) [limitKinds]queue.Limit {
	limits := [limitKinds]queue.Limit{limitTTL: s.MessageTTL, limitAge: s.MaxAge, limitExpires: s.Expires}
	if s.Stream || s.Overflow == queue.DropHead {
		limits[limitLength], limits[limitBytes] = s.MaxLength, s.MaxLengthBytes
	}
	return limits
}

// measure reads a backup and records the count, size and age of the messages in each queue that may lose messages.
func measure(risks []*risk, file io.Reader, now time.Time) error {
	reader, err := backup.NewReader(file)
	if err != nil {
		return err
	}
	byName := make(map[restore.Name]*risk)
	for _, r := range risks {
		byName[r.name] = r
	}
	for current := (*risk)(nil); current != nil || len(byName) > 0; {
		record, err := reader.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		switch record := record.(type) {
		case *backup.Queue:
			current = byName[restore.NameOf(record)]
			delete(byName, restore.NameOf(record))
		case *backup.Message:
			if current != nil {
				current.add(record, now)
			}
		}
	}
	return nil
}

func (r *risk) add(m *backup.Message, now time.Time) {
	age := now.Add(lossHorizon).Sub(m.Enqueued)
	switch m.State {
	case backup.DeadLettered:
		r.deadLetters++
		return
	case backup.Scheduled: // a scheduled message is exempt from queue limits until it is due
		age = min(now.Add(lossHorizon).Sub(time.UnixMilli(m.Due)), lossHorizon)
		if age < 0 {
			return
		}
	}
	r.messages += int64(m.Ordinals())
	r.bytes += int64(len(m.Body)) // a stream also counts only the bodies of restored messages
	r.oldest, r.expiring = max(r.oldest, age), r.expiring || (m.TTL >= 0 && m.TTL < age)
}

// loss describes how the queue would lose messages, or returns "".
func (r *risk) loss() string {
	names := [limitKinds]string{"max-length", "max-length-bytes", "message-ttl", "max-age (in milliseconds)", "expires"}
	amounts := [limitKinds]int64{r.messages, r.bytes, r.oldest.Milliseconds(), r.oldest.Milliseconds(), lossHorizon.Milliseconds()}
	saved, deadLetters := dropLimits(r.saved), r.deadLetters > 0 || r.expiring
	for kind, limit := range dropLimits(r.now) {
		if !limit.Set || amounts[kind] <= limit.N {
			continue
		}
		if !saved[kind].Set || limit.N < saved[kind].N {
			return fmt.Sprintf("%v would remove restored messages, because its %s of %d in this cluster is stricter than in the backup", r.name, names[kind], limit.N)
		}
		deadLetters = deadLetters || kind != limitExpires
	}
	if deadLetters && r.noRoute != "" && !r.now.DeadLettersWait {
		return fmt.Sprintf("%v would drop expired or dead-lettered messages, because it has %s", r.name, r.noRoute)
	}
	return ""
}

// reread passes the backup file to a check.
func (r *run) reread(ctx context.Context, check func(file io.Reader) error) error {
	if _, err := r.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := check(&progressReader{ctx: ctx, file: r.file, phase: "checking", report: r.Progress}); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

// checkLosses reports expected message losses, either as a *LossError or as warnings in the plan. It reads the backup file only if a queue
// is at risk, or if the messages are appended.
func (r *run) checkLosses(ctx context.Context, p *plan) error {
	if r.CheckLimits != nil {
		for _, q := range p.risks {
			if err := r.CheckLimits(q.now); err != nil {
				return err
			}
		}
		return nil
	}
	if len(p.risks) > 0 {
		if err := r.reread(ctx, func(file io.Reader) error { return measure(p.risks, file, time.Now()) }); err != nil {
			return err
		}
	}
	losses, err := r.checkRoom(ctx, p)
	if err != nil {
		return err
	}
	for _, q := range p.risks {
		if loss := q.loss(); loss != "" {
			losses = append(losses, loss)
		} else if q.noRoute != "" {
			p.warnings = append(p.warnings, fmt.Sprintf("%v has %s; restore or declare that route before consumers reject messages", q.name, q.noRoute))
		}
	}
	if len(losses) > 0 && !r.AcceptLoss {
		r.AcceptLoss = true
		return advise(&LossError{losses}, r.Options)
	}
	p.warnings, r.result.Losses = append(p.warnings, losses...), losses
	return nil
}
