package doctor

import (
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// explainPair describes a problem of the pair that does not depend on the state of the copy.
func explainPair(kind string) (severity, evidence, remedy string) {
	switch kind {
	case health.StandbyUnhealthy:
		return Warning, "The standby has reported this, and might not serve all clients after a switchover or a promotion.",
			"Run warrenctl doctor on the standby."
	case health.MaxLagSuspended:
		return Warning, "Publishers are not blocked, so nothing limits what a promotion can lose.",
			"When the standby has caught up, run warrenctl resume_max_lag."
	}
	return Critical, "Both clusters accept clients, and neither can fence the other.",
		"Direct all clients to one cluster, and move the other's messages there, for example with a shovel. " +
			"If the two are meant to be independent, run warrenctl forget_standby --former here, and forget_standby on the other."
}

// explainStandby completes a finding about the pair. It leaves out the last error, which may name a queue that the user may not see.
func (c *Cluster) explainStandby(f *Finding) {
	const check = "warrenctl standby_status shows the last error. Check that both clusters run and reach each other's management port."
	evidence, remedy := "A promotion now would lose the messages that were confirmed after the recovery point.", check
	switch f.Cause {
	case "copying":
		evidence = "The standby has no recovery point, so it cannot be promoted."
		remedy = "Wait for the copy to finish. warrenctl standby_status shows the bytes left."
	case "recovery_point_given_up":
		evidence = "Its disk had no room for both old and new messages, or one change of a policy has both raised and lowered limits. " +
			"A promotion now could lack messages that have moved between queues, until the old primary fails back."
		remedy = "Wait until it has caught up. If it had a disk alarm, give it larger disks before the next outage."
	case "copy_failing":
		evidence = "Its copy is incomplete, so it cannot take over."
		remedy = check + " If the primary is lost for good, warrenctl promote --force --allow-incomplete opens the standby with what it has."
	case "switching":
		evidence = "Clients may be refused until it ends."
		remedy = "If this lasts, run warrenctl switchover --abort on the standby. " +
			"If the standby is lost or cut off, run warrenctl promote --force on the fenced cluster."
	case "stopped":
		remedy = "The remedy depends on which cluster has lost data. Run warrenctl standby_status, which names both the cause and the remedy."
	case "fenced":
		evidence = "It refuses clients, and may hold messages that the new primary lacks."
		remedy = "Run warrenctl failback here. It brings those messages to the new primary, and makes this cluster the standby."
	case "no_primary":
		f.Severity, evidence = Critical, "One cluster has gone back to a state from before its promotion, as after a disk snapshot or a forced boot."
		remedy, f.Commands = pair.NoPrimaryAdvice(c.Health.Pair.NewerData)
	case "never_served":
		evidence = "It has served no clients, but it may have the last copy of messages that the primary has lost."
		remedy = "Run warrenctl failback here. It asks the primary whether it has lost any, and makes this cluster the standby again."
	case "diverged":
		evidence = "Nothing is copied, and the old primary may hold messages that this cluster lacks."
		remedy = "When the other cluster is fenced, run warrenctl failback there. If it is gone for good, run warrenctl forget_standby here."
	case "standby_unreachable":
		evidence = "A switchover is refused, and the primary would not learn of a forced promotion by itself."
		remedy = "warrenctl standby_status shows the error. If the address is wrong, run warrenctl follow on the standby again, with --own-url."
	}
	f.Evidence, f.Remedy = []string{evidence}, remedy
}
