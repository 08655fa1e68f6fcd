package failback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/xslices"
)

// transfer is one attempt to restore the unreplicated messages.
type transfer struct {
	request standby.FailbackRequest
	primary *remote
	report  *standby.Failback
	result  *restore.Result // nil until the restore may have changed something
}

// run returns nil outside a dry run only if the new primary has committed all messages, or the operator has accepted their loss.
func (t *transfer) run(ctx context.Context, file *backupFile) error {
	defer file.close()
	summary, err := backup.Verify(file)
	if err == nil {
		err = t.check(ctx, file, summary)
	}
	if err != nil {
		return t.explain(cmp.Or(file.refusal, err))
	}
	if err := t.checkConsent(); err != nil {
		return err
	}
	if err := t.restore(ctx, file, summary); err != nil {
		return t.explain(cmp.Or(file.refusal, err))
	}
	if err := t.primary.open(ctx); err != nil { // messages may have become unreadable during the transfer
		return t.explain(err)
	}
	if t.addLosses(t.primary.unreadable); len(t.report.Losses) > 0 && !t.acceptsLoss() {
		return remedy.With(standby.Conflict("the new primary lacks messages after the transfer: %s. This cluster has kept its data. "+
			"Run failback again, or use --accept-loss", quote(t.report.Losses)),
			remedy.Run("", "failback --yes"), remedy.Run(remedy.DataLost, "failback --accept-loss --yes"))
	}
	return nil
}

func (t *transfer) acceptsLoss() bool { return t.request.AcceptLoss || t.request.DryRun }

// check adds what package restore would only warn about to the report.
func (t *transfer) check(ctx context.Context, file *backupFile, summary *backup.Summary) error {
	t.report.WholeQueues = standby.HasWholeQueues(summary.Header.Definitions) && summary.Totals.Messages > 0
	if summary.Totals.Retained > 0 {
		if err := t.checkRetained(ctx, file, summary); err != nil {
			return err
		}
	}
	return t.primary.reserve(ctx, len(summary.Header.Definitions))
}

func (t *transfer) checkRetained(ctx context.Context, file *backupFile, summary *backup.Summary) error {
	check := retainedCheck{primary: t.primary, since: standby.RetainedSince(summary.Header.Definitions)}
	if !standby.HasWholeQueues(summary.Header.Definitions) {
		check.copied = t.primary.recoveryPoint
	}
	err := check.run(ctx, file)
	t.addLosses(check.lost)
	t.report.Warnings = append(t.report.Warnings, check.brought...)
	return err
}

func (t *transfer) addLosses(losses []string) {
	added := xslices.Filter(losses, func(text string) bool { return !slices.Contains(t.report.Losses, text) })
	t.report.Losses = append(t.report.Losses, added...)
}

func (t *transfer) checkConsent() error {
	switch {
	case t.report.WholeQueues && !t.request.AcceptDuplicates && !t.request.DryRun:
		return standby.Conflict("the fail-back was not started. %s", standby.WholeQueuesRefusal)
	case len(t.report.Losses) > 0 && !t.acceptsLoss():
		return refuseLosses(t.report.Losses)
	}
	return nil
}

func (t *transfer) restore(ctx context.Context, file *backupFile, summary *backup.Summary) (err error) {
	report := t.report
	t.result, err = restore.Run(ctx, t.primary, file, restore.Options{
		DryRun: t.request.DryRun, AcceptLoss: t.acceptsLoss(), Verified: summary,
		Warn:     func(text string) { report.Warnings = append(report.Warnings, text) },
		Progress: func(string, int64) {},
	})
	if err != nil {
		return err
	}
	result := t.result
	report.Queues, report.Messages, report.BodyBytes, report.AlreadyComplete = result.Queues, result.Messages, result.BodyBytes, result.Skipped
	report.AlreadyBrought = result.AlreadyLoaded
	report.Differences = append(report.Differences, result.Differences...)
	report.Warnings = slices.DeleteFunc(report.Warnings, func(text string) bool { return slices.Contains(result.Losses, text) })
	t.addLosses(result.Losses)
	if result.Retained.Kept > 0 { // a client may have published to a topic since the check
		if err := t.checkRetained(ctx, file, summary); err != nil {
			return err
		}
	}
	return file.finish()
}

func (t *transfer) explain(err error) error {
	const kept = "This cluster has kept its data, and running failback again continues where it stopped"
	if loss, is := errors.AsType[*restore.LossError](err); is {
		return refuseLosses(loss.Losses)
	}
	switch {
	case errors.Is(err, restore.ErrCannotAppend), errors.Is(err, restore.ErrLimit):
		return standby.Conflict("the new primary cannot take the messages: %w. Correct that there, and run failback again", err)
	case errors.Is(err, restore.ErrIncomplete):
		missing := t.result.Failures
		for _, q := range t.result.Incomplete {
			missing = append(missing, fmt.Sprintf("%v: %s", q.Name, cmp.Or(q.Reason, fmt.Sprintf("%d of %d messages", q.Loaded, q.Messages))))
		}
		return fmt.Errorf("the new primary has not taken everything: %s. %s", quote(missing), kept)
	}
	return fmt.Errorf("the fail-back is incomplete: %w. %s", err, kept)
}

func refuseLosses(losses []string) error {
	return standby.Conflict("the fail-back was not started: %s. %s", quote(losses), standby.FailbackLossRemedy)
}

func quote(list []string) string {
	text := strings.Join(list[:min(len(list), maxQuoted)], "; ")
	if more := len(list) - maxQuoted; more > 0 {
		text += fmt.Sprintf("; and %d more", more)
	}
	return text
}
