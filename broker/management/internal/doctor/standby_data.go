package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/remedy"
)

// maxNamedBehind limits the queues in a finding. The status of the pair has all of them.
const maxNamedBehind = 20

// explainByStandby adapts a finding to the cluster's role in its pair. It names only queues in the given virtual hosts.
func (c *Cluster) explainByStandby(f *Finding, vhosts []string) {
	lost := f.Kind == health.MessagesUnavailable || f.Kind == health.EntriesUnavailable || (f.Kind == "messages_discarded" && f.Cause == "corrupt")
	switch p := &c.Health.Pair; {
	case lost && p.Role == "primary" && p.State != "diverged":
		f.Remedy += " " + health.LossRemedy(p.KeepsLosses)
	case f.Kind == health.StandbyNotFollowing && p.Behind != nil:
		visible := slices.DeleteFunc(slices.Clone(*p.Behind), func(q health.QueueBehind) bool { return !slices.Contains(vhosts, q.VHost) })
		for _, q := range visible[:min(len(visible), maxNamedBehind)] {
			f.Evidence = append(f.Evidence, fmt.Sprintf("The queue '%s' in vhost '%s' is behind (%s).", q.Name, q.VHost, q.Cause))
		}
		if slices.ContainsFunc(*p.Behind, func(q health.QueueBehind) bool { return q.Cause == "unavailable" }) {
			f.Remedy = "Bring back the groups of unavailable queues, or delete those queues. Waiting queues then catch up. " + f.Remedy
		}
		if p.BlockingBehind {
			f.Evidence = append(f.Evidence, "The publishers of unavailable and held queues are blocked, because the lag exceeds max-lag.")
			f.Remedy += " To unblock the publishers until then, run warrenctl suspend_max_lag."
		}
	case f.Kind == "publishers_blocked" && p.Blocking:
		f.Remedy = "Repair the standby or its link. To unblock the publishers until then, run warrenctl suspend_max_lag."
	case f.Kind == health.ResourceAlarm && f.Cause == "disk" && p.Role == "standby":
		f.Evidence = []string{"Copying waits. The standby frees space by itself if the primary's data fits on its disks."}
		f.Remedy = "If this lasts, give the node more disk space, or reduce the data on the primary."
	}
	if f.Kind == health.StandbyNotFollowing {
		c.adviseOnLostPeer(f)
	}
}

// adviseOnLostPeer adds the way out for a cluster that would otherwise wait for the other one forever.
func (c *Cluster) adviseOnLostPeer(f *Finding) {
	switch primary := c.Health.Pair.Role == "primary"; {
	case primary && f.Cause != "diverged":
		f.Remedy += " If the standby is gone for good, run warrenctl forget_standby."
		f.Commands = append(f.Commands, remedy.Run(remedy.OtherClusterLost, "forget_standby --yes"))
	case !primary && !strings.Contains(f.Remedy, "promote --force"):
		f.Remedy += " If the other cluster is gone for good, run warrenctl promote --force."
		f.Commands = append(f.Commands, remedy.Run(remedy.OtherClusterLost, "promote --force"))
	}
}

// leftovers reports the objects that a promotion has left under a temporary name. It does not name them, because the user may not see them.
func (c *Cluster) leftovers() []Finding {
	n := c.Health.Pair.Leftovers
	if n == 0 {
		return nil
	}
	return []Finding{{
		Kind: "promotion_leftovers", Severity: Warning, Summary: "A promotion has left " + count(n, "object") + " under a temporary name",
		Evidence: []string{
			"The primary had replaced a queue or an exchange, and the standby needed both versions for its messages.",
			"A queue is not merged if it is a stream, whose offsets would change, or belongs to an earlier MQTT session. " +
				"It also stays if its successor is missing, or has a length limit that could remove messages. The meta leader logs each reason.",
		},
		Remedy: "warrenctl standby_status lists them. " + health.LeftoverRemedy,
	}}
}
