package ctl

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/standby"
)

func failbackCommand() *command {
	var request standby.FailbackRequest
	var yes bool
	return &command{
		use: "failback [--accept-loss] [--accept-duplicates] [--yes]", section: standbySection, tools: inCtl, defaultTimeout: year,
		short: "Brings this fenced cluster's unreplicated messages to the new primary, and makes this cluster its standby",
		long: "Run it on the old primary after a forced promotion. The messages that were never copied are appended to the new primary's " +
			"queues, and flagged as redelivered. Only when the new primary has confirmed all of them does a new copy replace this cluster's data. " +
			"If the command is interrupted, run it again. It continues where it stopped.\n\n" +
			"The command lists the definitions, users and permissions that differ between the clusters. The new primary keeps its own. " +
			"It is refused (exit code 69) if the messages would exceed a length limit or a quota on the new primary, " +
			"or if a retained MQTT message or a non-durable queue cannot be brought over. " +
			"It is also refused if the new primary cannot tell which messages it has, for example because both clusters were promoted. " +
			"On a terminal, it asks for confirmation. --dry-run shows what it would do, and stops there.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&request.AcceptLoss, "accept-loss", false, "proceed although messages would be lost, or the new primary would refuse publishers")
			f.BoolVar(&request.AcceptDuplicates, "accept-duplicates", false, "append whole queues if the new primary cannot tell which messages it has")
			f.BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
		},
		run: func(c *call, _ []string) error { return failback(c, request, yes) },
	}
}

func failback(c *call, request standby.FailbackRequest, yes bool) error {
	preview, err := requestFailback(c, standby.FailbackRequest{DryRun: true})
	if err != nil {
		return err
	}
	if preview.Status.Role == roleStandby {
		return printFailback(c, preview, "This cluster is already the standby of "+peerOf(preview.Status)+". Nothing was changed.")
	}
	warn, plan := distinct(c.out.warn), "Would bring "+describeFailback(preview)+", and then replace this cluster's data with a new copy."
	warnEach(warn, preview.Warnings)
	if text := missingConsent(preview, request); text != "" {
		if c.dryRun {
			text = plan + describeDifferences(preview.Differences) + "\n" + text
		}
		return remedy.With(&failure{code: exitUnavailable, text: text, json: failbackJSON{"error", text, c.dryRun, preview}}, preview.WithConsent())
	}
	warnEach(warn, preview.Losses)
	if preview.WholeQueues {
		warn("the new primary cannot tell which messages it has, so whole queues are appended, which duplicates messages")
	}
	if c.dryRun {
		return printFailback(c, preview, plan+describeDifferences(preview.Differences))
	}
	if !yes && isTerminal(c.tool.In) {
		fmt.Fprintln(c.out.stderr, printable(plan+describeDifferences(preview.Differences)))
		if err := c.confirm(false, "Fail back?"); err != nil {
			return err
		}
	}
	c.out.banner("Failing back ...")
	done, err := requestFailback(c, request)
	if _, responded := errors.AsType[*control.Refusal](err); err != nil && !responded {
		// The node may have finished, and then the next run has no differences to show.
		text := fmt.Sprintf("The fail-back was interrupted: %v. Run the command again to continue.", err) + describeDifferences(preview.Differences)
		return &failure{code: c.failureOf(err).code, text: text, json: failbackJSON{"error", text, false, preview}}
	} else if err != nil {
		return err
	}
	warnEach(warn, append(done.Warnings, done.Losses...))
	return printFailback(c, done, "Brought "+describeFailback(done)+"."+describeDifferences(done.Differences)+
		"\nThis cluster is now the standby. When standby_status shows the state following, switchover makes it the primary again.")
}

// missingConsent returns the reason why the previewed fail-back needs another flag, or "".
func missingConsent(preview standby.Failback, request standby.FailbackRequest) string {
	var reasons []string
	if len(preview.Losses) > 0 && !request.AcceptLoss {
		reasons = append(reasons, "The fail-back would lose messages or refuse publishers, so nothing was changed."+bullets(preview.Losses)+
			"\n"+standby.FailbackLossRemedy+".")
	}
	if preview.WholeQueues && !request.AcceptDuplicates {
		reasons = append(reasons, "The fail-back would duplicate messages, so nothing was changed. "+standby.WholeQueuesRefusal+".")
	}
	return strings.Join(reasons, "\n")
}

func requestFailback(c *call, request standby.FailbackRequest) (report standby.Failback, err error) {
	err = c.sendOrPreview(request.DryRun, http.MethodPost, standbyPath+"/failback", request, &report)
	if refusedWith(err, http.StatusNotFound) != nil {
		err = &failure{code: exitUnavailable, text: "This node runs a release without failback. Upgrade it, or " + standby.ManualFailback + "."}
	}
	return report, err
}

type failbackJSON struct {
	Outcome string `json:"result"`
	Message string `json:"message"`
	DryRun  bool   `json:"dry_run,omitempty"`
	standby.Failback
}

func printFailback(c *call, report standby.Failback, text string) error {
	return c.out.print(text, failbackJSON{"ok", text, c.dryRun, report})
}

func describeFailback(r standby.Failback) string {
	if r.AlreadyBrought > 0 {
		return fmt.Sprintf("the remaining %d of %d message(s), in %d queue(s), to %s",
			r.Messages-r.AlreadyBrought, r.Messages, r.Queues-r.AlreadyComplete, peerOf(r.Status))
	}
	text := fmt.Sprintf("%d message(s) in %d queue(s) to %s", r.Messages, r.Queues, peerOf(r.Status))
	if r.AlreadyComplete > 0 {
		text += fmt.Sprintf(", including %d queue(s) that an earlier run has finished", r.AlreadyComplete)
	}
	return text
}

// describeDifferences returns "" if there are none, and otherwise starts a new line.
func describeDifferences(differences []string) string {
	if len(differences) == 0 {
		return ""
	}
	return "\nThe new primary keeps its own definitions. If the old primary has made one of these changes, repeat it on the new primary:" +
		bullets(differences)
}
