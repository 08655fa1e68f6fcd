package doctor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/remedy"
)

// commands returns a finding's changing commands. It keeps only the candidates that the remedy names, because some rules replace a remedy.
func (c *Cluster) commands(f *Finding) []remedy.Command {
	const lost, peerLost, intended, lasts, pair = remedy.DataLost, remedy.OtherClusterLost, remedy.Intended, remedy.Lasts, health.StandbyNotFollowing + ":"
	run, role, vhost, queue, failback := remedy.Run, c.Health.Pair.Role, cmp.Or(f.VHost, "VHOST"), cmp.Or(f.Queue, "NAME"), remedy.Run("", "failback --yes")
	recovery, suspend := run(lost, "recover_queues --force"), run(intended, "suspend_max_lag")
	table := map[string][]remedy.Command{ // by kind, kind:cause or :cause
		health.NodeDown: {recovery, run(lost, "remove_node -- %s", f.Node)}, health.NoLeader: {recovery},
		health.DirectoryMissing: {recovery, run(lost, "forget_cluster_node --replaced --force -- %s", f.Node)},
		health.NodeNotServing: {run(lasts, "revive").On(f.Node), run("", "resume_listeners").On(f.Node),
			run("", "remove_node -- %s", f.Node), run(intended, "remove_node --cancel -- %s", f.Node)},
		":packet_loss": {run(intended, "drain").On(f.Node)}, health.ObjectsNotOwned: {run(intended, "claim_objects --force")},
		health.MessagesUnavailable: {run(lost, "give_up_stream_messages --force --vhost %s -- %s", vhost, queue)},
		health.EntriesUnavailable:  {run(lost, "give_up_messages --force --vhost %s -- %s", vhost, queue)},
		health.ResourceAlarm:       {suspend}, "publishers_blocked": {suspend}, health.StandbyNotFollowing: {suspend},
		pair + "fenced": {failback}, pair + "never_served": {failback}, "queue_paused": {run(lasts, "resume_queue --vhost %s -- %s", vhost, queue)},
		health.FormerStandbyPromoted: {run(intended, "forget_standby --former"), run(intended, "forget_standby --yes").OnOther(true)},
		pair + "copy_failing":        {run(peerLost, "promote --force --allow-incomplete").OnOther(role != "standby")},
		pair + "switching":           {run(lasts, "switchover --abort").OnOther(role != "standby"), run(peerLost, "promote --force").OnOther(role != "fenced")},
		pair + "diverged":            {run(lasts, "failback --yes").OnOther(true), run(peerLost, "forget_standby --yes")},
		pair + "standby_unreachable": {run(intended, "follow URL --own-url URL").OnOther(role != "standby")},
		health.MaxLagSuspended:       {run(lasts, "resume_max_lag")}, "orphaned_queue": {run("", "recover_orphaned_queue %s NAME --vhost %s", f.subject, vhost)},
		"consumer_rejecting":     {run(intended, "pause_queue --vhost %s -- %s", vhost, queue)},
		"stream_copy_unfinished": {run(lasts, "migrate --from URL"), run(intended, "finish_stream_copy --vhost %s -- %s", vhost, queue)},
		"messages_skipped":       {run(intended, "delete_stream_offset --vhost %s --stream %s --reference %s", vhost, queue, f.subject)},
		"leak_suspected":         {run(intended, "close_connection NAME leak"), run(intended, "close_all_user_connections -- %s leak", f.user)},
		":publisher_replaced":    {run(lasts, "restore FILE --vhost %s --queue %s", vhost, queue)},
		":access_refused":        {run(intended, "set_permissions --vhost %s NAME PATTERN PATTERN PATTERN", vhost)},
	}
	if strings.Contains(f.Remedy, health.LossRemedy(true)) {
		table[f.Kind] = append(table[f.Kind], run(intended, "switchover --yes").OnOther(true), run(intended, "follow URL --overwrite --yes"))
	}
	var first []remedy.Command
	if strings.Contains(f.Remedy, health.LossRemedy(false)) {
		first = append(first, run(lost, "backup FILE").OnOther(true))
	}
	return append(first, slices.DeleteFunc(slices.Concat(f.Commands, table[f.Kind], table[f.Kind+":"+f.Cause], table[":"+f.Cause]), func(command remedy.Command) bool {
		return !strings.Contains(f.Remedy, " "+command.Args[0]) || (command.If == peerLost && command.OtherCluster) // a lost cluster runs nothing
	})...)
}

// adviseForcedBoot names the survivor with the longest meta group log, and among equals the one with the most replicas. The log comes
// first, because a forced boot lists the replicas that its node lacks, but not the definitions.
func (c *Cluster) adviseForcedBoot(f *Finding) {
	replicas := make(map[string]uint64)
	for _, g := range c.Health.Groups {
		for _, r := range g.Replicas {
			if !r.Replaced && !r.Corrupt {
				replicas[r.Node]++
			}
		}
	}
	best, most := "", []uint64{1} // a node that has not joined has no log
	for _, n := range c.Health.Nodes {
		lost := slices.ContainsFunc(c.Health.Meta.Replicas, func(r health.Replica) bool { return r.Node == n.Name && r.Corrupt })
		if has := []uint64{cmp.Or(n.Report, new(health.Report)).MetaIndex, replicas[n.Name]}; !lost && slices.Compare(has, most) > 0 {
			best, most = n.Name, has
		}
	}
	f.Remedy, f.Commands = majorityRemedy, []remedy.Command{remedy.Run(remedy.DataLost, "force_standalone_khepri_boot").On(best)}
	if best != "" {
		f.Remedy += " Start every survivor first. Of the nodes that respond now, choose " + best + "."
	}
}
