package events

import (
	"bytes"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
)

// UserStored records that user u was created or updated. For an update, old is the previous version.
func (r *Recorder) UserStored(old auth.User, existed bool, u auth.User) {
	switch {
	case !existed:
		r.add("user.created", Fields{"name": u.Name})
	case bytes.Equal(old.PasswordHash, u.PasswordHash):
	case len(u.PasswordHash) == 0:
		r.add("user.password.cleared", Fields{"name": u.Name})
	default:
		r.add("user.password.changed", Fields{"name": u.Name})
	}
	if !slices.Equal(old.Tags, u.Tags) {
		r.add("user.tags.set", Fields{"name": u.Name, "tags": u.Tags})
	}
}

// UserDeleted records the deletion of a user.
func (r *Recorder) UserDeleted(name string) { r.add("user.deleted", Fields{"name": name}) }

// UserLimits records that a user's limits were replaced.
func (r *Recorder) UserLimits(user string, limits map[string]int64) {
	r.limits("user", Fields{"username": user}, limits)
}

func (r *Recorder) limits(owner string, f Fields, limits map[string]int64) {
	for name, value := range limits {
		f[name] = value
	}
	f["name"] = "limits"
	if len(limits) == 0 {
		r.add(owner+".limits.cleared", f)
	} else {
		r.add(owner+".limits.set", f)
	}
}

// PermissionSet records a new or changed permission.
func (r *Recorder) PermissionSet(p auth.Permission) {
	r.add("permission.created", Fields{"user": p.User, "vhost": p.VHost, "configure": p.Configure, "write": p.Write, "read": p.Read})
}

// PermissionDeleted records that a user has lost access to a virtual host.
func (r *Recorder) PermissionDeleted(user, vhost string) {
	r.add("permission.deleted", Fields{"user": user, "vhost": vhost})
}

// TopicPermissionSet records a new or changed topic permission.
func (r *Recorder) TopicPermissionSet(p auth.TopicPermission) {
	r.add("topic.permission.created", Fields{"user": p.User, "vhost": p.VHost, "exchange": p.Exchange, "write": p.Write, "read": p.Read})
}

// TopicPermissionsDeleted records that some or all of a user's topic permissions in a virtual host were deleted.
func (r *Recorder) TopicPermissionsDeleted(user, vhost string) {
	r.add("topic.permission.deleted", Fields{"user": user, "vhost": vhost})
}
