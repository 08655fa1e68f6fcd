package doctor

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/health"
)

const (
	openFilesRemedy = "Raise the open file limit (LimitNOFILE in systemd, --ulimit nofile in Docker, or ulimit -n), and restart the node."
	quotaRemedy     = "Raise or remove the node's CPU limit (resources.limits.cpu in Kubernetes, --cpus in Docker, or CPUQuota in systemd)."
)

func openFiles(r *health.Report) string {
	if r.OutOfFiles {
		return "It has no file descriptor left, so it can open neither connections nor files."
	}
	return fmt.Sprintf("The open file limit of %d has lowered its connection limit, so raising max_connections does not help.", r.OpenFileLimit)
}

// explainByOpenFiles completes the remedy for refused connections, because the refusal does not say where a node's limit comes from.
func (c *Cluster) explainByOpenFiles(f *Finding) {
	if f.Kind != "clients_refused" || f.Cause != string(health.ConnectionLimit) {
		return
	}
	var nodes []string
	for _, n := range c.Health.Nodes {
		if n.Report != nil && n.Report.OpenFileLimit > 0 {
			nodes = append(nodes, n.Name)
		}
	}
	if len(nodes) > 0 {
		f.Remedy += " To raise the node connection limit of " + list(nodes) + ", raise the open file limit (LimitNOFILE or ulimit -n)."
	}
}

// fullHTTPPorts reports the HTTP services that are at their connection limit. The health model does not count them, because messaging
// clients are not affected.
func (c *Cluster) fullHTTPPorts() (found []Finding) {
	for _, n := range c.Health.Nodes {
		if n.Report == nil {
			continue
		}
		for _, service := range slices.Sorted(maps.Keys(n.Report.FullHTTP)) {
			f := Finding{
				Kind: "http_connection_limit", Severity: Warning, Node: n.Name, Cause: service,
				Summary:  fmt.Sprintf("The %s port of node %s has reached its limit of %s", service, n.Name, count(n.Report.FullHTTP[service], "connection")),
				Evidence: []string{"Each new connection closes an idle one. If none is idle, the new one waits, so health checks and scrapes can time out."},
				Remedy:   "Find the HTTP clients that hold the connections, for example with ss -tn, and make them reuse or close their connections.",
			}
			if n.Report.OpenFileLimit > 0 {
				f.Remedy += " An open file limit below 8,000 can also lower this limit. " + openFilesRemedy
			}
			found = append(found, f)
		}
	}
	return found
}

func throttling(t *health.Throttling) string {
	limit := fmt.Sprintf("The cgroup %s limits it to %.3g CPU cores", t.Cgroup, t.Cores)
	if t.Percent == 0 {
		return limit + ", which is less than its peers have. It avoids leadership, because it was throttled within the last hour."
	}
	return fmt.Sprintf("%s, and has recently throttled it in %d%% of the scheduler's periods.", limit, t.Percent)
}

// throttlingNotes mentions the CPU throttling that is not a finding.
func (c *Cluster) throttlingNotes() (notes []string) {
	for _, n := range c.Health.Nodes {
		if r := n.Report; r != nil && r.Throttling != nil && !n.Slow && !r.Throttling.Starves() {
			notes = append(notes, "Node "+n.Name+" runs at its CPU limit. "+throttling(r.Throttling))
		}
	}
	return notes
}

func slowness(n *health.Node) (evidence, remedy string) {
	switch n.SlowCause {
	case "cpu":
		if n.Report == nil && n.Delay == 0 {
			return "It did not respond in time. Its last heartbeat said that its CPU limit throttles it.", quotaRemedy
		}
		if n.Report != nil && n.Report.Throttling != nil {
			return throttling(n.Report.Throttling), quotaRemedy
		}
		if n.Delay == 0 {
			return "Its CPU limit has been removed.", "Wait for its leadership to return."
		}
		evidence, remedy = "Its timers fire %v late", "Raise the node's CPU limit, or move other workloads off its machine. Check for CPU throttling and swapping."
	case "disk":
		evidence = "Its disk writes take %v"
		remedy = "Check the volume's latency and IOPS limit, and stop other writers to it, or move the data directory to a faster disk."
	case "network":
		evidence, remedy = "A round trip to its nearest peer takes %v", "Check the node's network for packet loss and saturation."
	default:
		return "It told its peers that it is slow, but did not report the cause.",
			"Look for \"much slower than its peers\" in the node's log, which names the cause."
	}
	if n.Delay == 0 {
		return "Its disk has stalled within the last 10 s.", remedy
	}
	return fmt.Sprintf(evidence+", far more than on its peers.", n.Delay.Round(time.Millisecond)), remedy
}
