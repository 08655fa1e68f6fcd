package restore

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/restore"
)

// plan lists the changes that a restore will make. Computing a plan has no side effects.
type plan struct {
	conflicts []string
	warnings  []string
	risks     []*risk

	deletions   []restore.Queue // queues and exchanges
	definitions []definition
	bindings    []definition // imported after the "begin" step, or a newly routed message could take the stream offset of a restored message
	login       []definition // the user that this restore logs in as; imported last, because the import may change its password
	queues      []restore.Queue
	passes      [][]restore.Queue // the queues, grouped by load pass
	complete    int               // number of queues restored by an earlier attempt

	after *model // the cluster's definitions after the restore; set only if the messages are appended

	deletedFirst int // number of deletions that must be complete before the others begin
}

// cluster is the current state of the cluster that the backup is restored into.
type cluster struct {
	export
	queues                    map[restore.Name]restore.Status // status of the queues being restored
	defaultUser, defaultVHost string
	maxImportBytes            int64
	savedNodes                int64                    // export.nodes of the backup
	limits                    map[string]restore.Limit // keyed by object kind, such as "queues"
}

type planner struct {
	plan
	opts     Options
	backup   export
	cluster  cluster
	existing map[string]definition
	used     map[string]bool // non-empty virtual hosts
	resuming bool
	deleted  map[restore.Name]bool
	selected map[restore.Name]bool // the queues and exchanges in the scope
	targets  map[restore.Name]bool // selected queues not yet loaded by an earlier attempt
}

func makePlan(opts Options, saved export, queues []restore.Queue, c cluster) plan {
	p := planner{opts: opts, backup: saved, cluster: c, existing: make(map[string]definition), used: make(map[string]bool), deleted: make(map[restore.Name]bool)}
	for _, d := range c.definitions {
		p.existing[d.String()] = d
		if d.isContent() {
			p.used[d.vhost()] = true
		}
	}
	inside, needed := scope{opts.VHost, opts.Queue}.choose(saved.definitions)
	p.selected, p.targets = make(map[restore.Name]bool), make(map[restore.Name]bool)
	for _, d := range inside {
		if name, named := d.name(); named {
			p.selected[name], p.targets[name] = true, !name.Exchange && (opts.Overwrite || c.queues[name].Loaded == 0)
		}
	}
	for _, q := range queues {
		p.addQueue(q)
	}
	for _, d := range inside {
		p.addInside(d)
	}
	for _, d := range needed {
		p.addNeeded(d)
	}
	p.replaceSuperStreams()
	p.keepBindings()
	p.checkEffects()
	p.planRings()
	p.warnOfUntypedBindings()
	p.warnOfEnabledControls()
	p.risks = findRisks(&p.plan, saved, c.export)
	p.passes = loadPasses(newModel(c.definitions, p.definitions, p.bindings), p.queues)
	return p.plan
}

func (p *planner) addQueue(q restore.Queue) {
	switch status := p.cluster.queues[q.Name]; {
	case status.State == restore.Missing || (status.State == restore.Empty && !(status.Used && p.opts.Overwrite)):
	case p.opts.Overwrite:
		p.delete(q.Name)
	case status.State == restore.Complete:
		p.complete++
		return
	case status.State == restore.Partial:
		p.resuming = true
	default:
		p.conflicts = append(p.conflicts, fmt.Sprintf("%v %s", q.Name, status.Reason))
	}
	p.queues = append(p.queues, q)
}

func (p *planner) delete(n restore.Name) {
	if !p.deleted[n] {
		p.deleted[n] = true
		p.deletions = append(p.deletions, restore.Queue{Name: n})
	}
}

// addInside adds a definition that the user selected for the restore. It does so even if the cluster has an identical definition, because
// that definition may disappear when the plan deletes other objects.
func (p *planner) addInside(d definition) {
	old, exists := p.existing[d.String()]
	differs := exists && !d.equal(old)
	isLogin := d.list == "users" && d.text("name") == p.opts.User
	name, named := d.name()
	if d.list == "vhosts" && p.opts.KeepDefinitions && len(old.limits()) > 0 {
		d = d.with("limits", nil) // do not overwrite the vhost's existing limits
	}
	switch {
	case !differs:
	case p.opts.KeepDefinitions && !(named && p.deleted[name]):
		p.warnings = append(p.warnings, fmt.Sprintf("not restored: %v has a different definition", d))
		return
	case p.opts.Overwrite && named: // an import cannot change a queue or an exchange, so delete the object first
		p.delete(name)
	case !p.opts.Overwrite && !p.isUnusedDefault(d) && !(isLogin && p.resuming && p.opts.User == p.cluster.defaultUser):
		p.conflicts = append(p.conflicts, fmt.Sprintf("%v has a different definition", d))
	}
	if has, want := old.replicas(), d.replicas(); p.opts.DryRun && 0 < has && has < want && !p.deleted[name] { // otherwise the import warns
		p.warnings = append(p.warnings, fmt.Sprintf("the existing %v keeps its %d replica(s) instead of %d", d, has, want))
	}
	switch {
	case differs && isLogin:
		p.login = append(p.login, d)
	case d.list == "bindings":
		p.bindings = append(p.bindings, d)
	default:
		p.definitions = append(p.definitions, d)
	}
}

// isUnusedDefault reports whether d is the cluster's default virtual host, user or permission, and is still unused.
func (p *planner) isUnusedDefault(d definition) bool {
	switch d.list {
	case "vhosts":
		return d.vhost() == p.cluster.defaultVHost && !p.used[d.vhost()]
	case "permissions":
		return d.vhost() == p.cluster.defaultVHost && !p.used[d.vhost()] && d.text("user") == p.cluster.defaultUser
	case "users":
		return d.text("name") == p.cluster.defaultUser && len(p.used) == 0
	}
	return false
}

// addNeeded adds a definition that was not selected but that a selected object depends on. If the cluster already has the object, it stays
// unchanged, because other objects may rely on it.
func (p *planner) addNeeded(d definition) {
	old, exists := p.existing[d.String()]
	switch {
	case !exists:
		p.definitions = append(p.definitions, d)
	case !d.equal(old) && !p.isUnusedDefault(d):
		p.warnings = append(p.warnings, fmt.Sprintf("%v differs from the backup, and is kept because it is outside the restored part", d))
	}
}

// keepBindings preserves the cluster's bindings of each queue or exchange that the plan replaces. It adds those bindings to the plan, along
// with any auto-delete exchanges that would disappear with them.
func (p *planner) keepBindings() {
	if len(p.deletions) == 0 {
		return
	}
	planned, removed := identities(slices.Concat(p.definitions, p.bindings)), p.removed(p.cluster)
	sources := make(map[restore.Name]bool)
	for _, d := range p.cluster.definitions {
		if source, destination := d.ends(); d.list == "bindings" && (p.deleted[source] || removed[destination]) {
			sources[source] = true
			if !planned[d.String()] {
				p.bindings = append(p.bindings, d)
			}
		}
	}
	for _, d := range p.cluster.definitions {
		if name, named := d.name(); named && sources[name] && !planned[d.String()] {
			p.definitions = append(p.definitions, d)
		}
	}
}
