package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/topology"
)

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
