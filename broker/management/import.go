package management

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
)

// importingAtOnce bounds the changes under way: the meta group takes as many as come
// at the same time into one entry of its log.
const importingAtOnce = 256

// Unfit is what is wrong with a file of definitions.
type Unfit string

func (u Unfit) Error() string { return string(u) }

// importer merges a definitions file into the cluster, or into one vhost.
//
// Users, vhosts, permissions, policies and parameters are overwritten unless adds is set.
// Existing queues, exchanges and bindings are never changed. An entry that cannot be imported
// is added to the report, and the import continues. Only a cluster error stops it. An import
// can be repeated.
type importer struct {
	*Server
	caller *Caller
	vhost  string // the target of a single-vhost import; "" when each entry names its own
	adds   bool   // existing objects are left unchanged

	file   definitionsFile
	counts map[string]int    // entries of the file, by category
	full   map[string]string // vhosts whose queue limit the file would exceed, with the reason

	mu     sync.Mutex
	report ImportReport
	failed map[objectID]bool
	limits []entry               // vhost limits that are set after the queues
	inline []auth.Permission     // permissions found inside user entries
	alone  int                   // changes that have lines of their own in the audit's list
	shared map[string]*auditLine // what the others share, by what was done
	kept   int                   // existing objects that adds left unchanged
}

func (s *Server) importer(c *Caller, vhost string, adds bool) *importer {
	return &importer{
		Server: s, caller: c, vhost: vhost, adds: adds,
		counts: make(map[string]int), failed: make(map[objectID]bool), shared: make(map[string]*auditLine),
	}
}

// objectID identifies something that later entries depend on.
type objectID struct{ kind, vhost, name string }

// entry is one element of a list in a definitions file.
type entry struct {
	fields
	category string
	index    int
}

// importStep imports one list of entries. Steps whose entries change the meaning of other
// objects run one entry at a time.
type importStep struct {
	entries func() []entry
	atOnce  int
	add     func(context.Context, entry) error
}

// importFile imports a file. It returns an *ImportError if it reached the end and some entries failed.
func (i *importer) importFile(ctx context.Context, text []byte) (err error) {
	if i.file, err = parseDefinitions(text); err != nil {
		return err
	}
	i.warnOfUnread()
	list := func(category string) func() []entry {
		return func() []entry { return i.entries(category) }
	}
	// Permissions come last, so that an interrupted import never grants access without
	// the limits and topic permissions that restrict it.
	for _, step := range []importStep{
		{list("vhosts"), importingAtOnce, i.vhostItself},
		{list("users"), importingAtOnce, i.user},
		{list("global_parameters"), 1, i.global},
		{list("exchanges"), importingAtOnce, i.exchange},
		{list("policies"), 1, i.policy},
		{list("parameters"), 1, i.parameter},
		{i.queues, importingAtOnce, i.queue},
		{func() []entry { return i.limits }, 1, i.setParameter},
		{list("bindings"), importingAtOnce, i.binding},
		{list("topic_permissions"), importingAtOnce, i.topicPermission},
		{i.permissionEntries, importingAtOnce, i.permission},
	} {
		if err := i.run(ctx, step); err != nil {
			return err
		}
	}
	if i.report.sort(); i.report.FailedCount > 0 {
		return &ImportError{i.report}
	}
	return nil
}

// run imports the entries of a step, and returns the first error that is not the fault of an entry.
func (i *importer) run(ctx context.Context, step importStep) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var adding sync.WaitGroup
	free := make(chan struct{}, step.atOnce)
	for _, e := range step.entries() {
		free <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		adding.Go(func() {
			defer func() { <-free }()
			if err := i.record(e, step.add(ctx, e)); err != nil {
				cancel(fmt.Errorf("import stopped at %s (it is safe to repeat the import): %w", i.title(e), err))
			}
		})
	}
	adding.Wait()
	return context.Cause(ctx)
}

// skipped is the reason for leaving out an entry that has no use here. It is not a failure.
type skipped string

func (s skipped) Error() string { return string(s) }

// record adds the outcome of an entry to the report. It returns errors that must stop the import.
func (i *importer) record(e entry, err error) error {
	_, skip := errors.AsType[skipped](err)
	_, invalid := errors.AsType[Unfit](err)
	_, refused := errors.AsType[*topology.Error](err)
	switch {
	case err == nil:
		i.mu.Lock()
		defer i.mu.Unlock()
		i.report.Accepted++
	case errors.Is(err, errDeferred):
	case skip:
		i.skip(e, err.Error())
	case invalid || refused:
		i.fail(e, err.Error())
	default:
		return err
	}
	return nil
}

// keeps reports whether an existing object is left unchanged.
func (i *importer) keeps(exists bool) bool {
	if !exists || !i.adds {
		return false
	}
	i.mu.Lock()
	i.kept++
	i.mu.Unlock()
	return true
}

// entries returns the entries of a category that are to be imported, and reports the others.
func (i *importer) entries(category string) []entry {
	if i.vhost != "" && slices.Contains(clusterCategories, category) {
		return nil
	}
	list, ok := i.file.list(category)
	if !ok {
		i.fail(entry{category: category, index: -1}, category+" should be a list")
	}
	if list != nil {
		i.counts[category] = len(list)
	}
	var entries []entry
	seen := make(map[[4]string]int)
	for n, one := range list {
		e := entry{anyObject(one), category, n}
		if e.fields == nil {
			i.fail(e, "the entry must be a JSON object")
			continue
		}
		i.warnOfUnknownFields(e)
		id := [4]string{i.vhostOf(e), e.str("name") + e.str("user"), e.str("component"), e.str("exchange")}
		if at, twice := seen[id]; twice && id[1] != "" {
			entries[at] = i.choose(entries[at], e)
			continue
		}
		seen[id] = len(entries)
		entries = append(entries, e)
	}
	return entries
}

// choose picks one of two entries for the same object, and reports the other if it differs.
// The later entry wins, as if they were imported in order. A queue or exchange is never
// overwritten, so its first entry wins, unless only the later one is durable.
func (i *importer) choose(first, later entry) entry {
	keep, drop := later, first
	if (first.category == "queues" || first.category == "exchanges") && (first.durable() || !later.durable()) {
		keep, drop = first, later
	}
	if !topology.SameValue(map[string]any(keep.fields), map[string]any(drop.fields)) {
		i.skip(drop, fmt.Sprintf("the file defines it more than once; %s[%d] is used and %[1]s[%[3]d] is not", keep.category, keep.index, drop.index))
	}
	return keep
}

// vhostOf returns the vhost that an entry belongs to, or "".
func (i *importer) vhostOf(e entry) string {
	if i.vhost != "" {
		return i.vhost
	}
	return e.str("vhost")
}

// within returns the vhost of an entry that needs one.
func (i *importer) within(e entry) (string, error) {
	switch vhost := i.vhostOf(e); {
	case vhost == "":
		return "", unfit("the entry names no virtual host; if the file is an export of a single virtual host, import it with " +
			"POST /api/definitions/{vhost} or import_definitions --only-vhost")
	case i.hasVHost(vhost):
		return vhost, nil
	case i.hasFailed(objectID{kind: "vhosts", name: vhost}):
		return "", unfit("its virtual host was not imported")
	default:
		return "", unfit(fmt.Sprintf("Please create virtual host %q prior to importing definitions.", vhost))
	}
}

// str returns a member that is a string, or "".
func (f fields) str(key string) string {
	text, _ := f[key].(string)
	return text
}

// anyObject is what is there, if it has members.
func anyObject(v any) fields {
	object, _ := v.(map[string]any)
	return object
}

// unfit is a thing that cannot be.
func unfit(reason string) error {
	if reason == "" {
		return nil
	}
	return Unfit(reason)
}

// texts reads members that must be there.
func (f fields) texts(keys ...string) (list []string, err error) {
	for _, key := range keys {
		text, ok := f[key].(string)
		if !ok {
			return nil, unfit(f.notString(key))
		}
		list = append(list, text)
	}
	return list, nil
}

// declare makes something that clients can make, too, and that is not there.
func (i *importer) declare(ctx context.Context, c topology.Command) error {
	result, err := i.cfg.Definitions.Apply(ctx, c)
	made := result.Main()
	if what, attrs := event(&made); what != "" { // a queue that is not ready yet is defined all the same
		i.changed(what, attrs...)
	}
	return err
}

// change carries out what only operators do, and tells of it if it was not so already.
func (i *importer) change(ctx context.Context, c topology.Command) error {
	result, err := i.cfg.Definitions.Apply(ctx, c)
	if len(result.Changes) > 0 {
		what, attrs := ordered(c)
		i.changed(what, attrs...)
	}
	return err
}
