// Package definitions imports RabbitMQ definitions files, in the formats of all RabbitMQ versions.
//
// It knows nothing about HTTP, and changes the cluster only through the interfaces in Config.
// It validates entries with package spec, as the HTTP API does.
package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/errcode"
)

// maxConcurrency limits the changes in flight. The meta group batches concurrent changes into one log entry.
const maxConcurrency = 256

// Topology is the cluster's virtual hosts, exchanges, queues, bindings, policies and parameters.
type Topology interface {
	View(func(*topology.Topology))
	Apply(ctx context.Context, c topology.Command) (topology.Result, error)
}

// Users is the cluster's users, with their permissions and limits.
type Users interface {
	User(name string) (auth.User, bool)
	PutUser(ctx context.Context, u auth.User) error
	Permissions() []auth.Permission
	SetPermission(ctx context.Context, p auth.Permission) error
	TopicPermissions() []auth.TopicPermission
	SetTopicPermission(ctx context.Context, p auth.TopicPermission) error
	UserLimits(user string) map[string]int64
	SetUserLimits(ctx context.Context, user string, limits map[string]int64) error
}

// Config describes one import. Topology, Users, Logger and Audit are required.
type Config struct {
	Topology  Topology
	Users     Users
	Passwords auth.PasswordRule // applies to plain passwords in the file
	Logger    *slog.Logger
	// Audit is called for each change, possibly concurrently.
	Audit func(event string, attrs ...any)

	User         string // recorded as the creator of new queues
	VHost        string // target of a single-vhost import; "" if each entry specifies its vhost
	KeepExisting bool   // leaves all existing objects unchanged
	PauseLinks   bool   // stores new and changed shovels and federation upstreams as paused
	ServerNamed  bool   // imports server-named queues, which are otherwise ignored
	// NoPolicyReview omits the warnings about the effect of policies on queues. Those effects are the same in RabbitMQ.
	NoPolicyReview bool
	Nodes          int // the cluster's size, for warnings about replica counts; 0 if unknown
	// Replicas gives the replica count of an existing queue, or 0. It is optional.
	Replicas func(*topology.Topology, *topology.Queue) (count int, implied bool)
}

// importer holds the state of one import.
type importer struct {
	cfg  Config
	file definitionsFile
	full map[string]string // maps a vhost to an error text if the import would exceed its queue limit

	superStreams *superStreams

	mu     sync.Mutex
	report ImportReport
	failed map[objectID]bool
	cause  errcode.Code      // see recordCause
	limits []entry           // vhost limits, deferred until the queues are imported
	links  []entry           // shovels and federation upstreams, deferred until the bindings are imported
	inline []auth.Permission // permissions found inside user entries

	policies []importedPolicy                // checked after the upstreams and queues are imported
	rings    map[objectID][]topology.Binding // bindings marked "reorder", in file order, by exchange
}

// objectID identifies an object in the file, such as a user or a vhost, so that later entries can check whether its import failed.
type objectID struct{ kind, vhost, name string }

// entry is one element of a list in a definitions file.
type entry struct {
	spec.Object
	category string
	index    int
}

// importStep imports one list of entries. Its concurrency is 1 if an entry can affect how other objects behave.
type importStep struct {
	entries     func() []entry
	concurrency int
	add         func(context.Context, entry) error
}

// Import merges a definitions file into the cluster, or into one virtual host. It is safe to repeat.
//
// Users, virtual hosts, permissions, policies and parameters are overwritten unless cfg.KeepExisting is set. Existing queues,
// exchanges and bindings are never changed, except that bindings with the field "reorder" are reordered. If an entry cannot
// be imported, Import adds it to the report, continues, and returns an *ImportError at the end. A file that cannot be parsed
// yields a spec.InvalidError. Any other error comes from the cluster and stops the import.
//
// Limits follow the queues, unless the virtual host already has a queue limit. An entry also fails if Import cannot verify that its object
// exists, for example because a queue stays in doubt.
func Import(ctx context.Context, cfg Config, file []byte) (ImportReport, error) {
	i := &importer{cfg: cfg, failed: make(map[objectID]bool), rings: make(map[objectID][]topology.Binding), report: ImportReport{Entries: make(map[string]int)}}
	err := i.importFile(ctx, file)
	return i.report, err
}

func (i *importer) importFile(ctx context.Context, text []byte) (err error) {
	if i.file, err = parseDefinitions(text); err != nil {
		return err
	}
	i.file.fromRestore = i.cfg.ServerNamed // every release's restore sets it
	i.warnOfUnread()
	i.superStreams = i.findSuperStreams()
	list := func(category string) func() []entry {
		return func() []entry { return i.entries(category) }
	}
	// Permissions are imported after limits and topic permissions, so that an interrupted import never grants unrestricted access.
	for _, step := range []importStep{
		{list("vhosts"), maxConcurrency, i.vhost},
		{list("users"), maxConcurrency, i.user},
		{list("global_parameters"), 1, i.global},
		{list("exchanges"), maxConcurrency, i.exchange},
		{func() []entry { return safeOrder(i.entries("policies")) }, 1, i.policy},
		{list("parameters"), 1, i.parameter},
		{i.queues, maxConcurrency, i.queue},
		{func() []entry { return i.limits }, 1, i.setParameter},
		{i.superStreams.claim, maxConcurrency, i.superStreams.add},
		{func() []entry { return i.superStreams.bindings }, maxConcurrency, i.binding},
		{i.ringEntries, maxConcurrency, i.reorder},
		{func() []entry { return i.links }, 1, i.setParameter},
		{list("topic_permissions"), maxConcurrency, i.topicPermission},
		{i.permissionEntries, maxConcurrency, i.permission},
	} {
		if err := i.run(ctx, step); err != nil {
			return err
		}
	}
	i.warnOfPolicyEffects()
	i.report.finish()
	if i.report.FailedCount > 0 {
		return cmp.Or(i.cause, errcode.ImportFailed).Wrap(&ImportError{ImportReport: i.report, dryRun: dryrun.Active(ctx)})
	}
	return nil
}

// run imports the entries of a step. It returns the first error that was not caused by an invalid entry.
func (i *importer) run(ctx context.Context, step importStep) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var adding sync.WaitGroup
	free := make(chan struct{}, step.concurrency)
	for _, sequence := range i.sequences(step.entries()) {
		free <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		adding.Go(func() {
			defer func() { <-free }()
			for _, e := range sequence {
				if err := i.record(e, step.add(ctx, e)); err != nil {
					cancel(fmt.Errorf("import stopped at %s (it is safe to repeat the import): %w", i.title(e), err))
					return
				}
			}
		})
	}
	adding.Wait()
	return context.Cause(ctx)
}

// skipped explains why an unneeded entry was ignored. It does not count as a failure.
type skipped string

func (s skipped) Error() string { return string(s) }

// record adds the outcome of an entry to the report. It returns an error only if the import must stop.
func (i *importer) record(e entry, err error) error {
	_, skip := errors.AsType[skipped](err)
	switch {
	case errors.Is(err, policy.ErrPending): // the policy is stored but has not reached a queue group that is down; failing here could prevent node startup
		i.warn(e, err.Error())
		fallthrough
	case err == nil:
		i.mu.Lock()
		defer i.mu.Unlock()
		i.report.Accepted++
	case errors.Is(err, errDeferred):
	case skip:
		i.skip(e, err.Error())
	case isRefusal(err):
		i.fail(e, err.Error())
		i.recordCause(errcode.Of(err).Code)
	default:
		return err
	}
	return nil
}

// keeps reports whether Config.KeepExisting protects an object from being overwritten, and if so counts it in the report.
func (i *importer) keeps(exists bool) bool {
	if !exists || !i.cfg.KeepExisting {
		return false
	}
	i.mu.Lock()
	i.report.Unchanged++
	i.mu.Unlock()
	return true
}

// entries returns the entries to import from a category. Malformed entries and conflicting duplicates go into the report instead.
func (i *importer) entries(category string) []entry {
	if i.cfg.VHost != "" && slices.Contains(clusterCategories, category) {
		return nil
	}
	list, ok := i.file.list(category)
	if !ok {
		i.fail(entry{category: category, index: -1}, category+" should be a list")
	}
	if list != nil {
		i.report.Entries[category] = len(list)
	}
	var entries []entry
	seen := make(map[[4]string]int)
	for n, one := range list {
		e := entry{spec.ObjectOf(one), category, n}
		if e.Object == nil {
			i.fail(e, "the entry must be a JSON object")
			continue
		}
		if err := UnescapeNames(e.Object); err != nil {
			i.fail(e, err.Error())
			continue
		}
		i.warnOfUnknownFields(e)
		id := [4]string{i.vhostOf(e), e.String("name") + e.String("user"), e.String("component"), e.String("exchange")}
		if at, twice := seen[id]; twice && id[1] != "" {
			entries[at] = i.choose(entries[at], e)
			continue
		}
		seen[id] = len(entries)
		entries = append(entries, e)
	}
	return entries
}

// choose picks one of two entries for the same object, and reports the other if they differ. The later entry normally wins, as if both were
// imported in order. For queues and exchanges, which an import never overwrites, the first entry wins unless only the later one is durable.
func (i *importer) choose(first, later entry) entry {
	keep, drop := later, first
	if (first.category == "queues" || first.category == "exchanges") && (first.durable() || !later.durable()) {
		keep, drop = first, later
	}
	if !topology.SameValue(map[string]any(keep.Object), map[string]any(drop.Object)) {
		i.skip(drop, fmt.Sprintf("the file defines it more than once; %s[%d] is used and %[1]s[%[3]d] is not", keep.category, keep.index, drop.index))
	}
	return keep
}

// vhostOf returns the vhost that an entry belongs to, or "".
func (i *importer) vhostOf(e entry) string {
	if i.cfg.VHost != "" {
		return i.cfg.VHost
	}
	return e.String("vhost")
}

func (i *importer) findVHost(name string) (v topology.VHost, ok bool) {
	i.cfg.Topology.View(func(t *topology.Topology) {
		if found := t.VHost(name); found != nil {
			v, ok = *found, true
		}
	})
	return v, ok
}

func (i *importer) hasVHost(name string) bool {
	_, ok := i.findVHost(name)
	return ok
}

// requireVHost is like vhostOf, but returns an error if the vhost is missing.
func (i *importer) requireVHost(e entry) (string, error) {
	switch vhost := i.vhostOf(e); {
	case vhost == "":
		return "", spec.Invalid("the entry names no virtual host; if the file is an export of a single virtual host, import it with " +
			"POST /api/definitions/{vhost} or import_definitions --only-vhost")
	case i.hasVHost(vhost):
		return vhost, nil
	case i.hasFailed(objectID{kind: "vhosts", name: vhost}):
		return "", spec.Invalid("its virtual host was not imported")
	default:
		return "", errcode.VHostNotFound.Wrap(spec.Invalid(fmt.Sprintf("Please create virtual host %q prior to importing definitions.", vhost)))
	}
}

// declare creates a queue, an exchange or a binding, and records the change in the audit log.
func (i *importer) declare(ctx context.Context, c topology.Command) error {
	_, err := i.applyAudited(ctx, c)
	return err
}

// applyAudited is like declare, but also returns the result.
func (i *importer) applyAudited(ctx context.Context, c topology.Command) (topology.Result, error) {
	result, err := i.cfg.Topology.Apply(ctx, c)
	change := result.Main()
	if what, attrs := audit.Change(&change); what != "" { // audit even on error: the queue may be created but not ready yet
		i.cfg.Audit(what, attrs...)
	}
	return result, err
}

// change applies an operator command and records any resulting change in the audit log.
func (i *importer) change(ctx context.Context, c topology.Command) error {
	result, err := i.cfg.Topology.Apply(ctx, c)
	if len(result.Changes) > 0 {
		what, attrs := audit.Command(c)
		i.cfg.Audit(what, attrs...)
	}
	return err
}
