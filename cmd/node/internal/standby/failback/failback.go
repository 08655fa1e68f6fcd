// Package failback brings a fenced cluster's unreplicated messages to the new primary, and then makes the cluster its standby.
//
// Command runs on the fenced cluster. It restores that cluster's backup of unreplicated messages with package cmd/restore, whose requests
// cross the link. Server runs on the new primary, and passes those requests to its HTTP API.
//
// Neither keeps any state. A fenced cluster does not change, so each of its backups has the same ID and the same messages, and the new
// primary's queues record how many of them they have loaded. Any node can therefore resume an interrupted fail-back.
package failback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	// maxQuoted limits the entries of a list in an error, and maxLogged those in the log.
	maxQuoted = 10
	maxLogged = 1000
)

// Store reads the cluster's pair state. It is part of standby.Store.
type Store interface {
	Current(ctx context.Context) (pair.State, error)
}

// Roles is the part of roles.Roles that a Command uses.
type Roles interface {
	Status(ctx context.Context) (standby.Status, error)
	Rejoin(ctx context.Context, fenced pair.State, ownCACert, caller string) (standby.Status, error)
}

// Command runs fail-backs. All fields are required.
type Command struct {
	Store  Store
	Roles  Roles
	Caller Caller
	API    http.Handler // this node's HTTP API, with full access
	// NonDurable counts the messages in this cluster's non-durable queues, which no backup has.
	NonDurable func(context.Context) (messages uint64)
	Logger     *slog.Logger
}

// Failback implements standby.Operator. It changes nothing on a cluster that is already a standby.
func (c *Command) Failback(ctx context.Context, request standby.FailbackRequest, caller string) (standby.Failback, error) {
	report := standby.Failback{Losses: []string{}, Differences: []string{}, Warnings: []string{}}
	s, err := c.Store.Current(ctx)
	if err != nil {
		return report, err
	}
	if s.Role == pair.Standby {
		report.Status, err = c.Roles.Status(ctx)
		return report, err
	}
	if err := s.CheckFenced(); err != nil {
		return report, standby.Conflict("%w", err)
	}
	primary := &remote{caller: c.Caller, fenced: &s}
	ownCACert, err := primary.open(ctx)
	if err != nil {
		return report, err
	}
	if n := c.NonDurable(ctx); n > 0 {
		report.Losses = append(report.Losses, fmt.Sprintf("%d message(s) in this cluster's non-durable queues are not brought over", n))
		if !request.AcceptLoss && !request.DryRun {
			return report, refuseLosses(report.Losses)
		}
	}
	if err := c.transfer(ctx, primary, request, &report); err != nil {
		return report, err
	}
	if request.DryRun {
		report.Status, err = c.Roles.Status(ctx)
		return report, err
	}
	c.log(&report) // the response can be lost, and the new copy replaces the evidence
	if report.Status, err = c.Roles.Rejoin(ctx, s, ownCACert, caller); err != nil {
		return report, fmt.Errorf("the new primary has all messages, but this cluster does not follow it yet: %w; then run failback again", err)
	}
	return report, nil
}

// transfer restores the unreplicated messages. Outside a dry run, it returns nil only if the new primary has committed all of them.
func (c *Command) transfer(ctx context.Context, primary *remote, request standby.FailbackRequest, report *standby.Failback) error {
	file := &backupFile{start: func() (*download, error) { return startDownload(ctx, c.API) }}
	defer file.close()
	result, err := restore.Run(ctx, primary, file, restore.Options{
		DryRun: request.DryRun, AcceptLoss: request.AcceptLoss || request.DryRun,
		Warn:     func(text string) { report.Warnings = append(report.Warnings, text) },
		Progress: func(string, int64) {},
	})
	if err == nil {
		err = file.finish()
	}
	if err != nil {
		return explain(result, cmp.Or(file.refusal, err))
	}
	report.Queues, report.Messages, report.BodyBytes = result.Queues, result.Messages, result.BodyBytes
	report.AlreadyComplete = result.Skipped
	report.Losses, report.Differences = append(report.Losses, result.Losses...), append(report.Differences, result.Differences...)
	report.Warnings = slices.DeleteFunc(report.Warnings, func(text string) bool { return slices.Contains(result.Losses, text) })
	return nil
}

// explain describes a failed restore, whose result is nil if it has changed nothing.
func explain(result *restore.Result, err error) error {
	const kept = "This cluster has kept its data, and running failback again continues where it stopped"
	if loss, is := errors.AsType[*restore.LossError](err); is {
		return refuseLosses(loss.Losses)
	}
	switch {
	case errors.Is(err, restore.ErrCannotAppend), errors.Is(err, restore.ErrLimit):
		return standby.Conflict("the new primary cannot take the messages: %w. Correct that there, or %s", err, standby.ManualFailback)
	case errors.Is(err, restore.ErrIncomplete):
		missing := result.Failures
		for _, q := range result.Incomplete {
			missing = append(missing, fmt.Sprintf("%v: %s", q.Name, cmp.Or(q.Reason, fmt.Sprintf("%d of %d messages", q.Loaded, q.Messages))))
		}
		return fmt.Errorf("the new primary has not taken everything: %s. %s", quote(missing), kept)
	}
	return fmt.Errorf("the fail-back is incomplete: %w. %s", err, kept)
}

func refuseLosses(losses []string) error {
	return standby.Conflict("the fail-back was not started: %s. Make room on the new primary, or use --accept-loss", quote(losses))
}

func quote(list []string) string {
	text := strings.Join(list[:min(len(list), maxQuoted)], "; ")
	if more := len(list) - maxQuoted; more > 0 {
		text += fmt.Sprintf("; and %d more", more)
	}
	return text
}

func (c *Command) log(r *standby.Failback) {
	c.Logger.Info("the new primary has confirmed the unreplicated messages",
		"queues", r.Queues, "messages", r.Messages, "losses", len(r.Losses), "differences", len(r.Differences))
	for _, text := range r.Differences[:min(len(r.Differences), maxLogged)] {
		c.Logger.Warn("fail-back keeps the new primary's definitions", "difference", text)
	}
}
