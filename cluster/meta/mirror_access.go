package meta

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// Access holds a cluster's users, permissions and user limits. Its contents must not be modified.
type Access struct {
	Users       []auth.User
	Permissions []auth.Permission
	Topics      []auth.TopicPermission
	Limits      map[string]map[string]int64 // by user
}

func (s *state) exportAccess() Access {
	return Access{Users: s.sortedUsers(), Permissions: s.permissions.sorted(), Topics: s.topics.sorted(), Limits: maps.Clone(s.limits)}
}

// wantedAccess returns what a standby should have. See MirrorStore.ApplyAccess.
func wantedAccess(have, primary Access, p *pair.State, vhosts map[string]bool) Access {
	want := Access{Limits: make(map[string]map[string]int64)}
	source := make(map[string]*Access) // where each user's permissions and limits come from
	for _, u := range have.Users {
		if p.IsLocalUser(u.Name) {
			want.Users, source[u.Name] = append(want.Users, u), &have
		}
	}
	for _, u := range primary.Users {
		if !p.IsLocalUser(u.Name) {
			want.Users, source[u.Name] = append(want.Users, u), &primary
		} else if source[u.Name] != nil {
			source[u.Name] = &primary
		}
	}
	for _, from := range [...]*Access{&have, &primary} {
		permissions := xslices.Filter(from.Permissions, func(one auth.Permission) bool { return source[one.User] == from && vhosts[one.VHost] })
		topics := xslices.Filter(from.Topics, func(one auth.TopicPermission) bool { return source[one.User] == from && vhosts[one.VHost] })
		want.Permissions = append(want.Permissions, permissions...)
		want.Topics = append(want.Topics, topics...)
		for user, limits := range from.Limits {
			if source[user] == from {
				want.Limits[user] = limits
			}
		}
	}
	return want
}

// difference returns the elements of have whose keys are not in want, and the elements of want that are new or changed.
func difference[T any, K comparable](have, want []T, key func(T) K, same func(a, b T) bool) (removed, put []T) {
	old := make(map[K]T, len(have))
	for _, one := range have {
		old[key(one)] = one
	}
	for _, one := range want {
		if was, known := old[key(one)]; !known || !same(was, one) {
			put = append(put, one)
		}
		delete(old, key(one))
	}
	for _, one := range have {
		if _, left := old[key(one)]; left {
			removed = append(removed, one)
		}
	}
	return removed, put
}

func sameUser(a, b auth.User) bool {
	return bytes.Equal(a.PasswordHash, b.PasswordHash) && a.HashingAlgorithm == b.HashingAlgorithm && slices.Equal(a.Tags, b.Tags)
}

// accessChanges returns the commands that turn have into want. A topic permission restricts a user, so it is put before the permissions
// and removed after them. An interrupted copy then grants no topic that both states deny.
func accessChanges(have, want Access) (commands []*pb.MetaCommand) {
	oldUsers, users := difference(have.Users, want.Users, func(u auth.User) string { return u.Name }, sameUser)
	oldPermissions, permissions := difference(have.Permissions, want.Permissions, permissionKey, func(a, b auth.Permission) bool { return a == b })
	oldTopics, topics := difference(have.Topics, want.Topics, topicKey, func(a, b auth.TopicPermission) bool { return a == b })
	for _, u := range oldUsers {
		commands = append(commands, &pb.MetaCommand{Body: &pb.MetaCommand_DeleteUser{DeleteUser: u.Name}})
	}
	for _, p := range oldPermissions {
		commands = append(commands, &pb.MetaCommand{Body: &pb.MetaCommand_DeletePermission{DeletePermission: permissionToProto(p)}})
	}
	for _, u := range users {
		commands = append(commands, &pb.MetaCommand{Body: &pb.MetaCommand_PutUser{PutUser: userToProto(u)}})
	}
	for _, p := range topics {
		commands = append(commands, &pb.MetaCommand{Body: &pb.MetaCommand_PutTopicPermission{PutTopicPermission: topicToProto(p)}})
	}
	for _, p := range permissions {
		commands = append(commands, &pb.MetaCommand{Body: &pb.MetaCommand_PutPermission{PutPermission: permissionToProto(p)}})
	}
	for _, p := range oldTopics {
		commands = append(commands, &pb.MetaCommand{Body: &pb.MetaCommand_DeleteTopicPermission{DeleteTopicPermission: topicToProto(p)}})
	}
	for _, u := range want.Users {
		if limits := want.Limits[u.Name]; !maps.Equal(have.Limits[u.Name], limits) {
			commands = append(commands, &pb.MetaCommand{Body: &pb.MetaCommand_SetUserLimits{
				SetUserLimits: &pb.MetaUserLimits{User: u.Name, Limits: limits}}})
		}
	}
	return commands
}

// batchAccess divides commands into log entries.
func batchAccess(commands []*pb.MetaCommand) (batches []*pb.MetaMirror) {
	var last *pb.MetaMirror
	size := 0
	for _, c := range commands {
		n := proto.Size(c)
		if last == nil || len(last.Access) == maxBatchLength || size+n > maxBatchBytes {
			last, size = new(pb.MetaMirror), 0
			batches = append(batches, last)
		}
		last.Access, size = append(last.Access, c), size+n
	}
	return batches
}

func (s *state) mirrorAccess(index uint64, c *pb.MetaCommand, eff *effects) error {
	if user, _ := changedUser(c); user == "" {
		return fmt.Errorf("%w change of a standby's users: it names no user", ErrInvalid)
	}
	if p := c.GetDeleteTopicPermission(); p != nil { // an empty name is an exchange here, and does not mean all exchanges
		eff.access = true
		s.topics.remove(accessKey{p.GetUser(), p.GetVhost(), p.GetExchange()})
		return nil
	}
	return s.access(index, c, eff)
}
