package doctor

import (
	"fmt"
	"slices"
	"strings"
)

// orphans reports the queues whose declaration is lost. It names only those in the user's virtual hosts.
func (f *Facts) orphans() (found []Finding) {
	for _, o := range f.Cluster.Health.Orphans() {
		one := Finding{
			Kind: "orphaned_queue", Severity: Warning, subject: fmt.Sprint(o.ID),
			Summary: "A queue in another or a missing virtual host has " + count(o.Messages, "message") + ", but its declaration is lost",
			Evidence: []string{
				fmt.Sprintf("Queue group %d keeps the messages under the queue ID %d. No client can reach them.", o.Group, o.ID),
				"The meta group has gone back to a time before the declaration. Other definitions and users from after that time are lost too.",
			},
			Remedy: fmt.Sprintf("Run warrenctl recover_orphaned_queue %d NAME --vhost VHOST, with the queue's virtual host and an unused name. "+
				"Then consume the messages, or delete the queue.", o.ID),
		}
		if slices.Contains(f.VHosts, o.VHost) {
			one.Remedy = fmt.Sprintf("Run warrenctl recover_orphaned_queue %d NAME --vhost '%s', with an unused name. "+
				"Then consume the messages, or delete the queue.", o.ID, strings.ReplaceAll(o.VHost, "'", `'\''`))
			one.VHost, one.Queue = o.VHost, o.Name
			one.Summary = fmt.Sprintf("Queue '%s' in vhost '%s' has %s, but its declaration is lost", o.Name, o.VHost, count(o.Messages, "message"))
		}
		found = append(found, one)
	}
	return found
}
