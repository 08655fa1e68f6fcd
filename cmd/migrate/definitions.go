package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/xslices"
)

// file is a decoded definitions file.
type file map[string]any

// identityParameters are the global parameters that identify a cluster. They are not imported, because Warren would get the source's name,
// and federation between the two clusters would then treat every message as a loop.
var identityParameters = []string{"cluster_name", "internal_cluster_id", "imported_definition_hash_value"}

// overwritten lists the sections of a definitions file in which an imported entry replaces the existing object.
var overwritten = []string{"vhosts", "users", "permissions", "topic_permissions", "global_parameters", "policies", "parameters"}

func parseFile(text []byte) (file, error) {
	object, reason := spec.ParseObject(text)
	if _, isList := object["vhosts"].([]any); reason != "" || !isList {
		return nil, errors.New("the response to GET /api/definitions is not a definitions file")
	}
	return file(object), nil
}

func (f file) entries(section string) []spec.Object {
	list, _ := f[section].([]any)
	return xslices.Map(list, spec.ObjectOf)
}

// find returns the section's first entry with the given virtual host and name (or user name), or nil.
func (f file) find(section, vhost, name string) spec.Object {
	return xslices.Find(f.entries(section), func(e spec.Object) bool {
		id := idOf(e)
		return id.vhost == vhost && id.name == name
	})
}

// keep filters a section, keeping the entries accepted by the callback. It does not modify the original slice.
func (f file) keep(section string, wanted func(spec.Object) bool) {
	if list, ok := f[section].([]any); ok {
		f[section] = slices.DeleteFunc(slices.Clone(list), func(e any) bool { return !wanted(spec.ObjectOf(e)) })
	}
}

// entryID identifies an entry within a section of a definitions file. It is used only for sections whose import replaces existing objects.
type entryID struct{ vhost, name, qualifier string }

func idOf(e spec.Object) entryID {
	return entryID{e.String("vhost"), e.String("name") + e.String("user"), e.String("component") + e.String("exchange")}
}

// selectDefinitions returns the source's definitions for the selected virtual hosts.
func (m *Migration) selectDefinitions() file {
	f := maps.Clone(m.source.definitions)
	vhost := m.cfg.VHost
	f.keep("global_parameters", func(e spec.Object) bool { return vhost == "" && !slices.Contains(identityParameters, e.String("name")) })
	f.keep("policies", func(e spec.Object) bool { return !strings.HasPrefix(e.String("name"), temporaryPrefix) })
	f.keep("parameters", func(e spec.Object) bool {
		return e.String("component") != "operator_policy" || !strings.HasPrefix(e.String("name"), temporaryPrefix)
	})
	if vhost == "" {
		return f
	}
	f.keep("vhosts", func(e spec.Object) bool { return e.String("name") == vhost })
	for _, section := range []string{"permissions", "topic_permissions", "policies", "parameters", "exchanges", "queues", "bindings"} {
		f.keep(section, func(e spec.Object) bool { return e.String("vhost") == vhost })
	}
	users := make(map[string]bool)
	for _, e := range slices.Concat(f.entries("permissions"), f.entries("topic_permissions")) {
		users[e.String("user")] = true
	}
	f.keep("users", func(e spec.Object) bool { return users[e.String("name")] })
	return f
}

// protectTarget removes the entries that must not overwrite objects in Warren. It also reports which users will be overwritten. Only the
// first run of a migration overwrites objects. A later run must not undo the changes that the operator has made in Warren since then.
func (m *Migration) protectTarget(selected file) file {
	f := maps.Clone(selected)
	for _, section := range overwritten {
		existing := make(map[entryID]spec.Object)
		for _, e := range m.target.definitions.entries(section) {
			existing[idOf(e)] = e
		}
		f.keep(section, func(e spec.Object) bool {
			old, user := existing[idOf(e)], fmt.Sprintf("user %q", e.String("name"))
			switch {
			case old == nil:
			case m.header.Imported:
				return false
			case section != "users":
			case m.target.wouldLockOut(e):
				m.Plan.add(Differs, user, "keeps the password and tags that it has in Warren, because this command logs in with them; "+
					"if applications use it, run change_password and set_user_tags afterward")
				return false
			case old.String("password_hash") != e.String("password_hash"):
				m.Plan.add(Differs, user, "exists in Warren, and gets the password and tags that it has at the source")
			}
			return true
		})
	}
	return f
}

// wouldLockOut reports whether importing the user e would invalidate credentials that the migration itself logs in with.
func (b *broker) wouldLockOut(e spec.Object) bool {
	name := e.String("name")
	if b.namedUser && name == b.uri.User() {
		return true
	}
	if name != b.User {
		return false
	}
	u, reason, _ := spec.User(name, e, auth.PasswordRule{})
	return reason != "" || !u.CheckPassword(b.Password) || !slices.Contains(u.Tags, "administrator")
}

func (m *Migration) importDefinitions(ctx context.Context, result *Result) error {
	failed, err := m.uploadDefinitions(ctx)
	if err != nil {
		return err
	}
	result.NotImported = append(result.NotImported, failed...)
	m.header.Imported = true
	return m.state.saveHeader(m.header)
}

// uploadDefinitions sends the definitions to Warren, and returns those that it refuses. Shovels and federation upstreams are imported in
// the paused state, because they are still running at the source.
func (m *Migration) uploadDefinitions(ctx context.Context) ([]definitions.ImportNote, error) {
	response, err := m.target.API.Upload(ctx, control.Path("definitions")+"?links=paused", m.file)
	if refusal, refused := errors.AsType[*control.Refusal](err); refused {
		response = refusal.Body
	}
	var report definitions.ImportReport
	if err != nil && (json.Unmarshal(response, &report) != nil || report.FailedCount == 0) {
		return nil, fmt.Errorf("cannot import the definitions: %w", err)
	}
	return report.Failed, nil
}

// simulation is an in-memory stand-in for a cluster's definitions. The real import code runs against it without changing any broker. This
// yields the import's errors and warnings, and each queue's effective settings.
type simulation struct {
	mu       sync.RWMutex
	topology *topology.Topology
	users    sync.Map // name to auth.User
}

// simulate imports the files in order at the given cluster level, and returns the last file's import report.
func simulate(ctx context.Context, level uint64, files ...file) (*topology.Topology, definitions.ImportReport, error) {
	s := &simulation{topology: topology.New()}
	s.topology.SetLevel(level)
	cfg := definitions.Config{Topology: s, Users: s, Logger: slog.New(slog.DiscardHandler), Audit: func(string, ...any) {}, NoPolicyReview: true}
	var report definitions.ImportReport
	for _, f := range files {
		text, err := json.Marshal(f)
		if err != nil {
			return nil, report, err
		}
		report, err = definitions.Import(ctx, cfg, text)
		if _, reported := errors.AsType[*definitions.ImportError](err); err != nil && !reported {
			return nil, report, err
		}
	}
	return s.topology, report, nil
}

func (s *simulation) View(read func(*topology.Topology)) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	read(s.topology)
}

func (s *simulation) Apply(_ context.Context, c topology.Command) (topology.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.topology.Apply(c)
}

func (s *simulation) User(name string) (auth.User, bool) {
	stored, _ := s.users.Load(name)
	u, ok := stored.(auth.User)
	return u, ok
}

func (s *simulation) PutUser(_ context.Context, u auth.User) error {
	s.users.Store(u.Name, u)
	return nil
}

// The simulation does not store permissions or limits. The import reads them only as an optimization, to skip unchanged entries.

func (*simulation) Permissions() []auth.Permission                                 { return nil }
func (*simulation) TopicPermissions() []auth.TopicPermission                       { return nil }
func (*simulation) UserLimits(string) map[string]int64                             { return nil }
func (*simulation) SetPermission(context.Context, auth.Permission) error           { return nil }
func (*simulation) SetTopicPermission(context.Context, auth.TopicPermission) error { return nil }
func (*simulation) SetUserLimits(context.Context, string, map[string]int64) error  { return nil }
