// Package grants has the optional part of a management.Access and of a definitions.Users: finding permissions without listing all.
package grants

import (
	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/internal/optional"
)

// Lister lists all permissions.
type Lister interface {
	Permissions() []auth.Permission
	TopicPermissions() []auth.TopicPermission
}

// Finder finds the permissions of one user or virtual host.
type Finder interface {
	Permission(user, vhost string) (auth.Permission, bool)
	TopicPermission(user, vhost, exchange string) (auth.TopicPermission, bool)
	// PermissionsOf and TopicPermissionsOf may return more than the selected permissions. An empty name selects all.
	PermissionsOf(user, vhost string) []auth.Permission
	TopicPermissionsOf(user, vhost string) []auth.TopicPermission
}

// Of returns l if it is a Finder, and otherwise a Finder that searches its lists.
func Of(l Lister) Finder { return optional.Or[Finder](l, search{l}) }

type search struct{ in Lister }

func (s search) Permission(user, vhost string) (auth.Permission, bool) {
	for _, p := range s.in.Permissions() {
		if p.User == user && p.VHost == vhost {
			return p, true
		}
	}
	return auth.Permission{}, false
}

func (s search) TopicPermission(user, vhost, exchange string) (auth.TopicPermission, bool) {
	for _, p := range s.in.TopicPermissions() {
		if p.User == user && p.VHost == vhost && p.Exchange == exchange {
			return p, true
		}
	}
	return auth.TopicPermission{}, false
}

func (s search) PermissionsOf(_, _ string) []auth.Permission { return s.in.Permissions() }

func (s search) TopicPermissionsOf(_, _ string) []auth.TopicPermission {
	return s.in.TopicPermissions()
}
