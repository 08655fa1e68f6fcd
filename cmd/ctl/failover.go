package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/ctl/internal/discard"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/standby"
)

const (
	// switchoverGrace is how long the tool waits beyond --timeout, so that the node can report how the attempt has ended.
	switchoverGrace = 20 * time.Second
	// outcomeTimeout limits the query for the outcome of a request that has failed.
	outcomeTimeout = 5 * time.Second
)

func switchoverCommand() *command {
	var abort, force, yes bool
	return &command{
		use: "switchover [--force] [--yes] [--abort]", section: standbySection, tools: inCtl,
		short: "Makes this standby the primary, and the primary its standby, without losing a message",
		long: "Run it on the standby, while both clusters are running. The primary closes its client connections, and this cluster " +
			"copies the last changes and then accepts clients. The old primary follows it without a new copy.\n\n" +
			"The command first checks the standby's health, the non-durable queues that would be deleted, and the logins that would change. " +
			"It is refused (exit code 69) if the standby has a resource alarm or unavailable messages. Other findings are warnings. " +
			"On a terminal, it asks before it deletes queues or changes logins. --dry-run shows the checks, and stops there.\n\n" +
			"If the switchover is not complete within --timeout, the standby gives up, and the primary accepts clients again once " +
			"it learns that. If the link has failed, run promote --force on the primary to reopen it. " +
			"The attempt begins when the lag is small. From then on, interrupting the command does not stop it, " +
			"but --abort does.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&abort, "abort", false, "end a switchover that is in progress, and keep the roles")
			f.BoolVar(&force, "force", false, "switch over although the standby has a resource alarm or unavailable messages")
			f.BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
		},
		run: func(c *call, _ []string) error {
			switch {
			case abort:
				return abortSwitchover(c)
			case c.dryRun:
				return previewSwitchover(c, force)
			}
			return switchover(c, force, yes)
		},
	}
}

func promoteCommand() *command {
	var force, allowIncomplete bool
	return &command{
		use: "promote --force [--allow-incomplete]", section: standbySection, tools: inCtl,
		short: "Makes this standby the primary after the loss of the primary, which can lose messages",
		long: "The command first prints the recovery point and the queues. Messages that the primary confirmed after that point may be missing, and messages " +
			"that were acknowledged after it may be delivered again. Without --force, the command stops there. " +
			"If the primary is running, use switchover, which loses nothing.\n\n" +
			"The old primary is fenced as soon as the clusters reach each other. Until then, both can accept clients. " +
			"Shovels and federation upstreams are paused.\n\n" +
			"On a fenced cluster, the command opens it to clients again. Use that only if the other cluster is lost, or was cut off during a switchover.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&force, "force", false, "promote the cluster, and accept the loss")
			f.BoolVar(&allowIncomplete, "allow-incomplete", false, "promote a standby without a recovery point, with whatever it has copied")
		},
		run: func(c *call, _ []string) error { return promote(c, force, allowIncomplete) },
	}
}

func switchover(c *call, force, yes bool) error {
	before, err := standbyStatus(c.ctx, c)
	if err != nil {
		return err
	}
	warn := distinct(c.out.warn)
	if err := confirmSwitchover(c, warn, yes); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.untimed, time.Duration(c.timeout*float64(time.Second))+switchoverGrace)
	defer cancel()
	c.out.banner("Switching over ...")
	request := standby.SwitchoverRequest{TimeoutSeconds: c.timeout, Force: force}
	s, err := becomePrimary(ctx, c, before, "switchover", request)
	if force && refusedWith(err, http.StatusBadRequest) != nil { // release 0.4.0 refuses the field, and makes no checks to override
		request.Force = false
		s, err = becomePrimary(ctx, c, before, "switchover", request)
	}
	if err != nil {
		return err
	}
	warnOfChecks(warn, s.Checks)
	if s.LastError != "" {
		warn(s.LastError)
	}
	return printOutcome(c, s, "This cluster is the primary, and accepts clients. Its standby is now "+peerOf(s)+".")
}

func abortSwitchover(c *call) error {
	var s standby.Status
	if err := c.node.Request(c.ctx, http.MethodDelete, standbyPath+"/switchover", struct{}{}, &s); err != nil || c.dryRun {
		return err
	}
	if s.Role != roleStandby || s.State == standby.Switching {
		return outcomeFailure(exitUnavailable, "The switchover was not aborted. "+describeRole(s), &s)
	}
	return printOutcome(c, s, "No switchover is in progress, and this cluster remains the standby. "+
		"If the primary was closed, it accepts clients again once it learns that.")
}

func promote(c *call, force, allowIncomplete bool) error {
	before, err := standbyStatus(c.ctx, c)
	if err != nil {
		return err
	}
	request, forced := standby.PromoteRequest{Force: true}, remedy.Run(remedy.OtherClusterLost, "promote --force")
	switch {
	case before.Role == roleFenced:
		c.out.warn("this cluster is fenced, and lacks everything that the other cluster has accepted since. " +
			"If that cluster is the primary, it will be fenced in turn.")
	case before.Role == roleStandby && before.RecoveryPointGivenUp:
		c.out.warn(fmt.Sprintf("this standby has given up its recovery point to catch up (lag: %s). Messages that the "+
			"primary has confirmed or moved between queues in that time may be lost.", known(before.LagSeconds, formatSeconds)))
	case before.Role == roleStandby && before.RecoveryPoint != nil:
		c.out.warn(fmt.Sprintf("the recovery point is %s (lag: %s). Messages and definitions that the primary confirmed after it may be "+
			"lost, and messages that were acknowledged after it may be delivered again.",
			formatPoint(*before.RecoveryPoint), known(before.LagSeconds, formatSeconds)))
	case before.Role == roleStandby && allowIncomplete:
		c.out.warn("this standby has no recovery point, so any messages, definitions and users may be missing or out of date.")
		request.AllowIncomplete = true
	case before.Role == roleStandby:
		return remedy.With(outcomeFailure(exitUnavailable, "The first copy is incomplete, so there is no recovery point. Nothing was changed.\n"+
			"The copy continues when the primary is back. If the primary is lost for good, add --allow-incomplete to open this cluster "+
			"with what it has. You can then restore a backup.", &before), remedy.Run(remedy.OtherClusterLost, "promote --force --allow-incomplete"))
	case before.Role != rolePrimary || before.Serving: // the node decides about a primary whose promotion is unfinished
		return outcomeFailure(exitUnavailable, "Only a standby or a fenced cluster can be promoted. "+describeRole(before), &before)
	}
	discard.List(c.ctx, c.node.Client, c.out.warn, "the promotion leaves out the messages that this cluster has not received", false,
		func(discard.Queue) string {
			return "none verified; failback can bring those that the other cluster has"
		})
	if !force && before.Role != roleStandby {
		return remedy.With(outcomeFailure(exitUsage, "Nothing was changed. Pass --force only if the other cluster is lost.", &before), forced)
	}
	if !force {
		return remedy.With(outcomeFailure(exitUsage, "Nothing was changed. Pass --force to promote, or use switchover if the primary is running.", &before),
			forced, remedy.Run(remedy.Intended, "switchover --yes"))
	}
	s, err := becomePrimary(c.ctx, c, before, "promote", request)
	if request.AllowIncomplete && refusedWith(err, http.StatusBadRequest) != nil {
		return outcomeFailure(exitUnavailable, "This node runs a release without --allow-incomplete. Upgrade it first.", &before)
	}
	if err != nil {
		return err
	}
	if c.dryRun {
		return previewPromotion(c, before)
	}
	text := "This cluster is the primary, and accepts clients."
	if before.Role == roleStandby {
		text += "\nRecovery point used: " + describePoint(s)
	}
	if len(s.Leftovers) > 0 {
		text += "\n" + describeLeftovers(s)
	}
	return printOutcome(c, s, text+"\nNext steps:"+bullets([]string{
		"Direct the clients to this cluster. If the old primary is only cut off, BOTH accept clients until they reach each other.",
		"Shovels and federation upstreams are paused. Start them with resume_shovel and resume_federation_upstream.",
		"When the other cluster is fenced, run failback there. It brings over the messages that this cluster lacks, if any.",
	}))
}

// previewPromotion describes the effects of a promotion that has passed its checks.
func previewPromotion(c *call, s standby.Status) error {
	var effects []string
	if s.Role == roleStandby {
		effects = append(effects, "Recovery point: "+describePoint(s), "Lag: "+known(s.LagSeconds, formatSeconds),
			"Shovels and federation upstreams would be paused.")
	}
	effects = append(effects, "The other cluster would be fenced as soon as the two reach each other. Until then, BOTH can accept clients.")
	if s.Role == roleStandby && s.State == standby.Following {
		effects = append(effects, "This standby is still following its primary. Use switchover, which loses nothing.")
	}
	return c.wouldDo("make this cluster the primary, and open it to clients:"+bullets(effects), row{"status": s})
}

// becomePrimary posts a request that promotes the cluster. A request that fails may still take effect, so the outcome is then taken from
// the cluster's status.
func becomePrimary(ctx context.Context, c *call, before standby.Status, operation string, request any) (standby.Status, error) {
	var s standby.Status
	err := c.node.Post(ctx, standbyPath+"/"+operation, request, &s)
	switch refusal, refused := errors.AsType[*control.Refusal](err); {
	case c.dryRun, err == nil && s.Role == rolePrimary && s.Serving:
		return s, err
	case err == nil:
		return s, outcomeFailure(exitUnavailable, "The command did not complete. "+describeRole(s), &s)
	case refused && refusal.Code < http.StatusInternalServerError:
		return s, err
	}
	code, text := c.failureOf(err).code, fmt.Sprintf("The request failed: %v.\n", err)
	if errors.Is(ctx.Err(), context.Canceled) {
		text = "The command was interrupted.\n"
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), outcomeTimeout)
	defer cancel()
	switch s, err = standbyStatus(ctx, c); {
	case err != nil:
		return s, outcomeFailure(code, text+"The outcome is unknown. Run standby_status on another node.", nil)
	case s.Role == rolePrimary && s.Serving && s.Generation > before.Generation:
		return s, nil
	}
	return s, outcomeFailure(code, text+describeRole(s)+" The request may still take effect, so check with standby_status.", &s)
}

// describeRole says where a change of roles stands.
func describeRole(s standby.Status) string {
	switch {
	case s.Role == rolePrimary && !s.Serving:
		return "This cluster is the primary, but does not accept clients yet."
	case s.State == standby.Switching:
		return "A switchover is in progress; switchover --abort on the standby ends it."
	}
	return fmt.Sprintf("This cluster has the role %s, and the state %s.", s.Role, s.State)
}

// outcomeFailure returns an error whose JSON form has the cluster's status, which is nil if it is unknown.
func outcomeFailure(code int, text string, s *standby.Status) error {
	return &failure{code: code, text: text, json: map[string]any{"result": "error", "message": text, "status": s}}
}
