package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/standby"
)

// switchoverChecks asks the node for the checks of a switchover, which changes nothing.
func switchoverChecks(c *call) ([]standby.Check, error) {
	var s standby.Status
	err := c.sendOrPreview(true, http.MethodPost, standbyPath+"/switchover", standby.SwitchoverRequest{DryRun: true}, &s)
	if refusedWith(err, http.StatusBadRequest) == nil && !isNotFound(err) {
		return s.Checks, err
	}
	const reason = "This node runs an older release, which cannot check "
	return []standby.Check{
		{Subject: standby.SubjectHealth, Result: standby.CheckUnknown, Text: reason + "the standby's health; run doctor"},
		{Subject: standby.SubjectMessages, Result: standby.CheckUnknown, Text: reason + "for non-durable queues, which a switchover deletes"},
		{Subject: standby.SubjectLogins, Result: standby.CheckUnknown, Text: reason + "whether the local users' logins would change"},
	}, nil
}

func isFailed(check standby.Check) bool { return check.Result == standby.CheckFailed }

// previewSwitchover prints all checks, and fails if the switchover would be refused.
func previewSwitchover(c *call, force bool) error {
	s, err := standbyStatus(c.ctx, c)
	if err != nil {
		return err
	}
	if s.Role != roleStandby {
		return outcomeFailure(exitUnavailable, "This cluster is not a standby, so it cannot switch over. "+describeRole(s), &s)
	}
	checks, err := switchoverChecks(c)
	if err != nil {
		return err
	}
	var list strings.Builder
	for _, check := range checks {
		fmt.Fprintf(&list, "\n * %s (%s): %s", check.Subject, check.Result, check.Text)
	}
	if !force && slices.ContainsFunc(checks, isFailed) {
		text := "The switchover would be refused without --force. Checks:" + list.String()
		return &failure{code: exitUnavailable, text: text, json: row{"result": "error", "dry_run": true, "message": text, "checks": checks}}
	}
	return c.wouldDo("switch over. Checks:"+list.String(), row{"checks": checks})
}

// confirmSwitchover prints the warnings before any client is closed. It asks only on a terminal, so that scripts keep working.
func confirmSwitchover(c *call, warn func(string), yes bool) error {
	checks, err := switchoverChecks(c)
	if errors.Is(c.ctx.Err(), context.Canceled) {
		return c.ctx.Err()
	}
	if err != nil { // the switchover reports the same obstacle, or waits until it has passed and returns its own checks
		return c.confirm(yes || !isTerminal(c.tool.In), "The checks could not be made, so non-durable queues may be deleted. Switch over anyway?")
	}
	warnOfChecks(warn, checks)
	harms := slices.ContainsFunc(checks, func(check standby.Check) bool {
		return check.Result == standby.CheckWarning && (check.Subject == standby.SubjectMessages || check.Subject == standby.SubjectLogins)
	})
	return c.confirm(yes || !harms || !isTerminal(c.tool.In), "Switch over anyway?")
}

func warnOfChecks(warn func(string), checks []standby.Check) {
	for _, check := range checks {
		if check.Result != standby.CheckOK {
			warn(check.Text)
		}
	}
}
