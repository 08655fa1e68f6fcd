package definitions

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/optional/grants"
)

// indexedStore holds one permission of each kind. Listing them panics, as store does.
type indexedStore struct {
	*store
	grants.Finder // nil, so that the methods which list panic too
	permission    auth.Permission
	topic         auth.TopicPermission
	writes        int
}

func (s *indexedStore) Permission(user, _ string) (auth.Permission, bool) {
	return s.permission, s.permission.User == user
}

func (s *indexedStore) TopicPermission(user, _, _ string) (auth.TopicPermission, bool) {
	return s.topic, s.topic.User == user
}

func (s *indexedStore) SetPermission(_ context.Context, p auth.Permission) error {
	s.permission = p
	s.writes++
	return nil
}

func (s *indexedStore) SetTopicPermission(_ context.Context, p auth.TopicPermission) error {
	s.topic = p
	s.writes++
	return nil
}

func TestImportLooksUpEachPermissionWithoutListingAll(t *testing.T) {
	s := &indexedStore{store: &store{top: topology.New()}}
	for _, step := range []struct {
		read   string
		keep   bool
		writes int
	}{{"a", true, 2}, {"a", false, 2}, {"b", true, 2}, {"b", false, 4}} {
		cfg := config(s.store, "")
		cfg.Users, cfg.KeepExisting = s, step.keep
		rules := `"user":"u","vhost":"/","write":"","read":"` + step.read + `"`
		file := `{"permissions":[{"configure":"",` + rules + `}],"topic_permissions":[{"exchange":"amq.topic",` + rules + `}]}`
		if _, err := Import(t.Context(), cfg, []byte(file)); err != nil || s.writes != step.writes {
			t.Errorf("%+v: %d writes, error %v", step, s.writes, err)
		}
	}
}
