package definitions

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

// warnOfDeduplication reports what the deduplication argument of an imported queue does. The file may come from a
// broker in which that argument had another effect, or none.
func (i *importer) warnOfDeduplication(e entry, vhost, name string, created bool) {
	var warning string
	i.cfg.Topology.View(func(t *topology.Topology) {
		q := t.Queue(vhost, name)
		if q == nil {
			return
		}
		if d := t.Deduplication(q); t.AwaitsOptIn(q) {
			warning = "x-message-deduplication has no effect until a policy sets message-deduplication to true, because the queue was declared below cluster level 3"
		} else if d.Enabled() && created {
			warning = fmt.Sprintf("it drops a message whose x-deduplication-header or message_id it has stored in the last %v, even if that message was acknowledged",
				time.Duration(d.TTL)*time.Millisecond)
		}
	})
	if warning != "" {
		i.warn(e, warning)
	}
}
