package ctl

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	standbyPath = "/api/standby"

	rolePrimary = string(pair.Primary)
	roleStandby = string(pair.Standby)
	roleFenced  = string(pair.Fenced)
)

func standbyCommands() []*command {
	return []*command{
		followCommand(), switchoverCommand(), promoteCommand(), failbackCommand(),
		suspendMaxLagCommand(), resumeMaxLagCommand(), forgetStandbyCommand(), standbyStatusCommand(),
	}
}

func standbyStatusCommand() *command {
	return &command{
		use: "standby_status", section: standbySection, tools: inBoth,
		short: "Shows this cluster's role, its peer and the standby's lag",
		long: "Works on the primary and on the standby. The lag is the time since the recovery point: " +
			"the standby has every unsettled message that was confirmed before that point. " +
			"An unknown value is shown as unknown, and is null in JSON.\n\n" +
			"The state is unpaired, copying (the first copy), following, lagging, stopped (until an operator acts), " +
			"switching, or diverged (after a forced promotion).",
		run: func(c *call, _ []string) error {
			s, err := standbyStatus(c.ctx, c)
			if err != nil {
				return err
			}
			if c.formatter == "csv" {
				return c.out.rows(columns("role state serving generation peer_name peer_urls peer_role lag_seconds recovery_point "+
					"bytes_left max_lag_seconds last_error local_users max_lag_suspended"), []row{standbyRow(s)})
			}
			return c.out.print(describeStandby(s), s)
		},
	}
}

func forgetStandbyCommand() *command {
	var former, yes bool
	return &command{
		use: "forget_standby [--former] [--yes]", section: standbySection, tools: inCtl,
		short: "Makes a primary forget its standby",
		long: "Run it on the primary when the other cluster is gone for good. The primary then stops reporting a lag, " +
			"and can get another standby. The other cluster keeps its data, and can no longer fence this one. " +
			"If it is promoted nevertheless, doctor reports that until you pass --former. An old primary that returns after a forced promotion is still fenced.\n\n" +
			"To unblock publishers while the standby is unreachable, use suspend_max_lag instead.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&former, "former", false, "keep the current standby, and only stop reporting that a forgotten one was promoted")
			f.BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
		},
		run: func(c *call, _ []string) error {
			s, err := standbyStatus(c.ctx, c)
			if err != nil {
				return err
			}
			path, outcome := standbyPath, "This cluster has no standby. Nothing was changed."
			if s.FormerStandbyPromoted {
				outcome = "Forgot the promoted former standby. doctor no longer reports it."
			}
			switch {
			case former && !s.FormerStandbyPromoted: // release 0.4.0 would ignore the parameter, and forget the current standby
				return printOutcome(c, s, "No former standby is reported as promoted. Nothing was changed.")
			case former:
				path += "?former=true"
			case s.Role == rolePrimary: // in any other role, the node refuses or changes nothing
				outcome = "Forgot " + peerOf(s) + ". This cluster now has no standby."
				if s.State == standby.Diverged {
					c.out.warn("keep the link's user and this cluster's addresses: " +
						"if the old primary returns, it accepts clients until it reaches this cluster")
				}
				if err := c.confirm(yes, "Forget %s? To pair it again, it needs a full copy.", peerOf(s)); err != nil {
					return err
				}
			}
			if err := c.node.Request(c.ctx, http.MethodDelete, path, struct{}{}, &s); err != nil || c.dryRun {
				return err
			}
			return printOutcome(c, s, outcome)
		},
	}
}

func standbyStatus(ctx context.Context, c *call) (s standby.Status, err error) {
	err = c.node.Get(ctx, standbyPath, &s)
	return s, orMissing(err, &failure{code: exitUnavailable, text: "This node does not support a standby. Upgrade it first."})
}

// printOutcome prints the result of a change. JSON output also has the resulting status.
func printOutcome(c *call, s standby.Status, text string) error {
	return c.out.print(text, map[string]any{"result": "ok", "message": text, "status": s})
}

func peerOf(s standby.Status) string {
	return fmt.Sprintf("cluster %q at %s", s.PeerName, strings.Join(s.PeerURLs, ", "))
}

// known formats a value, which is unknown if it is nil.
func known[T any](v *T, format func(T) string) string {
	if v == nil {
		return "unknown"
	}
	return format(*v)
}

func formatSeconds(seconds float64) string {
	return time.Duration(seconds * float64(time.Second)).Round(100 * time.Millisecond).String()
}

func formatPoint(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z07:00") }

func describePoint(s standby.Status) string {
	if s.RecoveryPointGivenUp {
		return "given up until the standby has caught up"
	}
	return known(s.RecoveryPoint, formatPoint)
}

func describeLeftovers(s standby.Status) string {
	return "Left under a temporary name: " + escape(strings.Join(s.Leftovers, ", ")) + ". " + health.LeftoverRemedy
}

func describeStandby(s standby.Status) string {
	clients := "refused"
	if s.Serving {
		clients = "accepted"
	}
	if s.Serving && s.PublishersBlocked {
		clients += ", but publishers are blocked because the lag exceeds the maximum"
	}
	text := fmt.Sprintf("Role: %s\nState: %s\nClients: %s\n", s.Role, s.State, clients)
	if len(s.Leftovers) > 0 {
		text += describeLeftovers(s) + "\n"
	}
	for _, q := range s.QueuesBehind {
		text += escape(fmt.Sprintf("Behind: queue '%s' in vhost '%s' (%s)", q.Name, q.VHost, q.Cause)) + "\n"
	}
	if !s.OthersRecoveryPoint.IsZero() {
		text += "Recovery point of the other queues: " + formatPoint(s.OthersRecoveryPoint) + "\n"
	}
	if s.FormerStandbyPromoted {
		text += "Former standby: promoted, so both clusters accept clients\n"
	}
	if s.State == standby.Unpaired {
		return text
	}
	point, maxLag := describePoint(s), "none"
	if s.RecoveryPoint == nil && !s.RecoveryPointGivenUp && (s.State == standby.Copying || s.State == standby.Lagging) {
		point = "none until the first copy is complete"
	}
	lag := known(s.LagSeconds, formatSeconds)
	if s.State == standby.Diverged {
		lag = "nothing is copied (diverged since: " + known(s.DivergedAt, formatPoint) + ")"
		if s.RecoveryPoint == nil {
			point = "none"
		}
	}
	if s.MaxLagSeconds > 0 {
		maxLag = formatSeconds(s.MaxLagSeconds)
	}
	if s.MaxLagSuspended {
		maxLag += " (suspended)"
	}
	return text + fmt.Sprintf("Generation: %d\nPeer: %s\nPeer's role: %s\nLag: %s\nRecovery point: %s\n"+
		"Bytes left: %s\nMaximum lag: %s\nLocal users: %s\nLast error: %s\n",
		s.Generation, peerOf(s), cmp.Or(s.PeerRole, "unknown"), lag, point,
		known(s.BytesLeft, func(n uint64) string { return fmt.Sprint(n) }), maxLag,
		cmp.Or(escape(strings.Join(s.LocalUsers, ", ")), "none"), cmp.Or(escape(s.LastError), "none"))
}

func standbyRow(s standby.Status) row {
	r := row{
		"role": s.Role, "state": string(s.State), "serving": s.Serving, "generation": s.Generation,
		"peer_name": s.PeerName, "peer_urls": strings.Join(s.PeerURLs, " "), "peer_role": s.PeerRole,
		"lag_seconds":     known(s.LagSeconds, func(seconds float64) string { return cell(seconds) }),
		"recovery_point":  known(s.RecoveryPoint, formatPoint),
		"bytes_left":      known(s.BytesLeft, func(n uint64) string { return fmt.Sprint(n) }),
		"max_lag_seconds": s.MaxLagSeconds, "last_error": s.LastError, "local_users": strings.Join(s.LocalUsers, " "),
		"max_lag_suspended": s.MaxLagSuspended,
	}
	for column, value := range r { // CSV in a pipe keeps control characters, but the other cluster has chosen some of these texts
		if text, is := value.(string); is {
			r[column] = standby.Printable(text)
		}
	}
	return r
}
