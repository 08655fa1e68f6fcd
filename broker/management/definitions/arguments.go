package definitions

import (
	"cmp"
	"fmt"
	"regexp"
	"time"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
)

// copiesBroker reports whether the file holds what a broker has stored, as opposed to what a person has written. A stored value must keep
// its meaning, even if it had no effect. Restores and migrations may omit the product name, but always pause links.
func (i *importer) copiesBroker() bool {
	return i.cfg.PauseLinks || i.file.fromCtl || i.file.Object["product_name"] != nil
}

// markingVersions matches the releases whose exports have "unchecked_arguments": 0.6.0 and later.
var markingVersions = regexp.MustCompile(`^v?(0\.([6-9]|\d\d)|[1-9]\d*\.\d)`)

func (d definitionsFile) marksArguments() bool {
	return d.String("product_name") == "Warren" && markingVersions.MatchString(d.String("product_version"))
}

// unchecked reports whether an entry may have arguments that a declaration would refuse, because a broker has stored them.
func (d definitionsFile) unchecked(e entry) bool {
	marks := d.marksArguments() && d.Object["exact"] == nil
	return d.fromRestore || d.fromCtl || (d.Object["product_name"] != nil && !marks) || e.Object["unchecked_arguments"] == true
}

// prepareArguments returns the arguments with which to declare an entry's queue or exchange, and warns of probable mistakes in them. It
// converts values as a declaration by a client does, unless the file copies a broker.
func (i *importer) prepareArguments(e entry, vhost, name string, kind arguments.Kind, declared topology.Arguments) topology.Arguments {
	i.cfg.Topology.View(func(t *topology.Topology) {
		if i.copiesBroker() || t.Level() < level.Fourth {
			return
		}
		var stored topology.Arguments
		if q := t.LiveQueue(vhost, name); kind == arguments.Queue && q != nil {
			stored = q.Arguments
		} else if x := t.Exchange(vhost, name); kind == arguments.Exchange && x != nil {
			stored = x.Arguments
		}
		declared = kind.Canonical(declared, stored)
	})
	if kind == arguments.Queue && (i.file.unchecked(e) || i.file.fromRabbitMQ()) {
		var warnings []string
		declared, warnings = arguments.RepairImported(declared)
		i.warn(e, warnings...)
	}
	i.warn(e, kind.Warnings(declared)...)
	i.warn(e, kind.Ineffective(declared)...)
	return declared
}

// legacy reports whether an entry's "legacy_arguments" flag applies. The object is then declared as it was before cluster level 3, when
// x-message-deduplication had no effect.
func (i *importer) legacy(e entry) (bool, error) {
	legacy, reason := e.Bool("legacy_arguments")
	if !legacy {
		return false, spec.Invalid(reason)
	}
	var at uint64
	i.cfg.Topology.View(func(t *topology.Topology) { at = t.Level() })
	if at == level.Third {
		i.warn(e, "legacy_arguments needs cluster level 4, so any x-message-deduplication argument takes effect")
	}
	return at >= level.Fourth, nil
}

// warnOfDeduplication tells the operator whether an imported queue will drop duplicates. The warning is needed because the exporting broker
// may have ignored the queue's deduplication argument or interpreted it differently.
func (i *importer) warnOfDeduplication(e entry, vhost, name string, created bool) {
	var warning string
	i.cfg.Topology.View(func(t *topology.Topology) {
		q := t.Queue(vhost, name)
		if q == nil {
			return
		}
		s := t.Settings(q)
		id := cmp.Or(s.Deduplication.Header, setting.DeduplicationHeader.Name()) + " or message_id"
		switch {
		case t.AwaitsOptIn(q):
			warning = "x-message-deduplication has no effect until a policy sets message-deduplication to true, because the queue was declared below cluster level 3"
		case !s.Deduplication.Enabled() || !created:
		case s.UniqueJobs:
			warning = "it drops a message while it holds another one with the same " + id
		default:
			warning = fmt.Sprintf("it drops a message whose %s it has stored in the last %v, even if that message was acknowledged",
				id, time.Duration(s.Deduplication.TTL)*time.Millisecond)
			if i.file.fromRabbitMQ() && !s.Stream {
				warning += `; to free an ID when its message leaves, as RabbitMQ's plugin does, set "deduplication-scope" to "queued" in its policy`
				if needed := setting.DeduplicationScope.Level; t.Level() < needed {
					warning += fmt.Sprintf(", which needs cluster level %d", needed)
				} else if t.Level() >= level.Seventh {
					warning += `, or to "waiting" if running jobs publish their retries, as in Celery`
				}
			}
		}
	})
	if warning != "" {
		i.warn(e, warning)
	}
}

// warnOfJobs warns of arguments for job queues that have no effect because of the cluster level or another setting. A client's declaration
// might be refused, but an unchecked entry is kept. prepareArguments reports invalid values and unsupported queue types.
func (i *importer) warnOfJobs(e entry, vhost, name string) {
	var warnings []string
	i.cfg.Topology.View(func(t *topology.Topology) {
		q := t.LiveQueue(vhost, name)
		if q == nil {
			return
		}
		user, operator := t.QueuePolicies(q)
		in := setting.Of(q.Arguments, arguments.Definition(user), arguments.Definition(operator))
		for _, s := range setting.Jobs {
			switch v := q.Arguments[s.Name()]; {
			case v == nil || !s.Values.Valid(v) || s.Queues&in.Type == 0:
			case t.Level() < s.LevelOf(v):
				warnings = append(warnings, fmt.Sprintf("argument %s has no effect until the cluster reaches level %d; upgrade all nodes", s.Name(), s.LevelOf(v)))
			case in.Resolve(s).Ignored != "":
				warnings = append(warnings, fmt.Sprintf("argument %s has no effect: %s", s.Name(), in.Resolve(s).Ignored))
			}
		}
	})
	i.warn(e, warnings...)
}
