package sandbox

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
)

// AccessReader is the read-only part of the cluster's users and permissions.
type AccessReader interface {
	Users() []auth.User
	User(name string) (auth.User, bool)
	Permissions() []auth.Permission
	TopicPermissions() []auth.TopicPermission
	UserLimits(user string) map[string]int64
}

// Access accepts changes of users and permissions, which their handlers have validated. It remembers only new users, because the later
// entries of an import can refer to them.
type Access struct {
	AccessReader
	Definitions Source

	users sync.Map // name to auth.User
}

// User finds a user.
func (a *Access) User(name string) (auth.User, bool) {
	if u, ok := a.users.Load(name); ok {
		return u.(auth.User), true
	}
	return a.AccessReader.User(name)
}

// PutUser remembers a user.
func (a *Access) PutUser(_ context.Context, u auth.User) error {
	a.users.Store(u.Name, u)
	return nil
}

// SetUserLimits refuses the limits that the cluster's level does not support.
func (a *Access) SetUserLimits(_ context.Context, _ string, limits map[string]int64) (err error) {
	a.Definitions.View(func(t *topology.Topology) { err = t.RequireQuotas(limits) })
	return err
}

// DeleteUser does nothing.
func (*Access) DeleteUser(context.Context, string) error { return nil }

// SetPermission does nothing.
func (*Access) SetPermission(context.Context, auth.Permission) error { return nil }

// ClearPermission does nothing.
func (*Access) ClearPermission(context.Context, string, string) error { return nil }

// SetTopicPermission does nothing.
func (*Access) SetTopicPermission(context.Context, auth.TopicPermission) error { return nil }

// ClearTopicPermission does nothing.
func (*Access) ClearTopicPermission(context.Context, string, string, string) error { return nil }
