// Package failback brings a fenced cluster's unreplicated messages to the new primary, and then makes the cluster its standby.
//
// Command runs on the fenced cluster. It restores that cluster's backup of unreplicated messages with package cmd/restore, whose requests
// cross the link. Server runs on the new primary, and passes those requests to its HTTP API.
//
// Neither keeps any state. A fenced cluster changes only if it is damaged, so its backups have the same ID and the same messages,
// and the new primary's queues record how many of them they have loaded. Any node can therefore resume an interrupted fail-back.
package failback

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/remedy"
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
	Memory     *budget.Budget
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
	primary := &remote{caller: c.Caller, fenced: &s, memory: c.Memory.Account(budget.Queries, "failback")}
	defer primary.memory.Close()
	if err := primary.open(ctx); err != nil {
		return report, c.explain(ctx, err)
	}
	report.Losses = append(report.Losses, primary.unreadable...)
	if n := c.NonDurable(ctx); n > 0 {
		report.Losses = append(report.Losses, fmt.Sprintf("%d message(s) in this cluster's non-durable queues cannot be brought over", n))
	}
	t := transfer{request: request, primary: primary, report: &report}
	if err := t.run(ctx, &backupFile{start: func() (*download, error) { return startDownload(ctx, c.API) }}); err != nil {
		return report, c.explain(ctx, err)
	}
	if request.DryRun {
		report.Status, err = c.Roles.Status(ctx)
		return report, err
	}
	c.log(&report) // the response can be lost, and the new copy replaces the evidence
	if report.Status, err = c.Roles.Rejoin(ctx, s, primary.ownCACert, caller); err != nil {
		return report, fmt.Errorf("the new primary has all messages, but this cluster does not follow it yet: %w; then run failback again", err)
	}
	return report, nil
}

// explain replaces an error if a concurrent command has caused it or the pair has no primary, because its remedy would then be wrong.
func (c *Command) explain(ctx context.Context, err error) error {
	if s, readErr := c.Store.Current(ctx); readErr == nil && s.Role == pair.Standby {
		return standby.Conflict("another command has made this cluster the standby meanwhile, so there is nothing left to do")
	} else if readErr == nil && s.NoPrimary() && errors.Is(err, standby.ErrConflict) {
		status := standby.Describe(s, s.ClosedAt) // the advice for a fenced cluster does not depend on the time
		return remedy.With(standby.Conflict("%s", status.LastError), status.Commands...)
	}
	return err
}

func (c *Command) log(r *standby.Failback) {
	c.Logger.Info("the new primary has confirmed the unreplicated messages",
		"queues", r.Queues, "messages", r.Messages, "losses", len(r.Losses), "differences", len(r.Differences))
	for _, text := range r.Differences[:min(len(r.Differences), maxLogged)] {
		c.Logger.Warn("fail-back keeps the new primary's definitions", "difference", text)
	}
}
