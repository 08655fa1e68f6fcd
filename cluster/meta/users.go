package meta

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// The limits that a user can have, besides topology.Quotas.
const (
	MaxConnections = "max-connections"
	MaxChannels    = "max-channels"
)

// access applies the commands that change users, permissions and user limits.
func (s *state) access(index uint64, c *pb.MetaCommand, eff *effects) error {
	eff.access = true
	switch body := c.GetBody().(type) {
	case *pb.MetaCommand_PutUser:
		eff.permitted = append(eff.permitted, body.PutUser.GetName()) // the user may have lost a tag
		s.users[body.PutUser.GetName()] = userFromProto(body.PutUser)
		return nil
	case *pb.MetaCommand_DeleteUser:
		eff.permitted = append(eff.permitted, body.DeleteUser)
		eff.limited = append(eff.limited, body.DeleteUser)
		return s.deleteUser(body.DeleteUser)
	case *pb.MetaCommand_PutPermission:
		eff.permitted = append(eff.permitted, body.PutPermission.GetUser())
		return s.setPermission(permissionFromProto(body.PutPermission))
	case *pb.MetaCommand_DeletePermission:
		p := body.DeletePermission
		eff.permitted = append(eff.permitted, p.GetUser())
		s.permissions.remove(accessKey{user: p.GetUser(), vhost: p.GetVhost()})
		return nil
	case *pb.MetaCommand_PutTopicPermission:
		eff.permitted = append(eff.permitted, body.PutTopicPermission.GetUser())
		return s.setTopicPermission(topicFromProto(body.PutTopicPermission))
	case *pb.MetaCommand_DeleteTopicPermission:
		p := body.DeleteTopicPermission
		if p.GetExchange() == "" {
			s.topics.remove(s.topics.ofUserIn(p.GetUser(), p.GetVhost())...)
		} else {
			s.topics.remove(accessKey{p.GetUser(), p.GetVhost(), p.GetExchange()})
		}
		return nil
	case *pb.MetaCommand_SetUserLimits:
		eff.limited = append(eff.limited, body.SetUserLimits.GetUser())
		return s.setUserLimits(body.SetUserLimits)
	default:
		panic(fmt.Sprintf("meta: log entry %d contains an unknown command type %T", index, body)) // skipping the command would make this replica diverge
	}
}

func (s *state) deleteUser(name string) error {
	if err := s.hasUser(name); err != nil {
		return err
	}
	delete(s.users, name)
	delete(s.limits, name)
	s.permissions.remove(s.permissions.ofUser(name)...)
	s.topics.remove(s.topics.ofUser(name)...)
	return nil
}

func (s *state) forgetVHost(name string) {
	s.permissions.remove(s.permissions.ofVHost(name)...)
	s.topics.remove(s.topics.ofVHost(name)...)
}

func (s *state) hasUser(name string) error {
	if _, known := s.users[name]; !known {
		return fmt.Errorf("user %s: %w", name, ErrNotFound)
	}
	return nil
}

func (s *state) hasVHost(name string) error {
	if s.topology.VHost(name) == nil {
		return fmt.Errorf("vhost %s: %w", name, ErrNotFound)
	}
	return nil
}

func (s *state) setPermission(p auth.Permission) error {
	if err := cmp.Or(s.hasUser(p.User), s.hasVHost(p.VHost)); err != nil {
		return err
	}
	s.permissions.put(permissionKey(p), p)
	return nil
}

func (s *state) setTopicPermission(p auth.TopicPermission) error {
	if err := cmp.Or(s.hasUser(p.User), s.hasVHost(p.VHost)); err != nil {
		return err
	}
	s.topics.put(topicKey(p), p)
	return nil
}

func (s *state) setUserLimits(l *pb.MetaUserLimits) error {
	if err := s.hasUser(l.GetUser()); err != nil {
		return err
	}
	if len(l.GetLimits()) == 0 {
		delete(s.limits, l.GetUser())
	} else {
		s.limits[l.GetUser()] = l.GetLimits()
	}
	return nil
}

// ErrInvalid means that a command has an invalid argument.
var ErrInvalid = errors.New("invalid")

// userStore reads and changes users, their permissions and their limits.
type userStore struct {
	fsm      *fsm
	local    *localState
	proposer *proposer
}

// PutUser creates or replaces a user. The user's limits are unchanged.
func (us *userStore) PutUser(ctx context.Context, u auth.User) error {
	if u.Name == "" {
		return fmt.Errorf("the user name must not be empty: %w", ErrInvalid)
	}
	return us.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_PutUser{PutUser: userToProto(u)}})
}

// DeleteUser removes a user with all its permissions and limits.
func (us *userStore) DeleteUser(ctx context.Context, name string) error {
	return us.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_DeleteUser{DeleteUser: name}})
}

// SetPermission sets a user's permissions in a vhost.
func (us *userStore) SetPermission(ctx context.Context, p auth.Permission) error {
	if err := checkExpressions(p.Configure, p.Write, p.Read); err != nil {
		return err
	}
	return us.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_PutPermission{PutPermission: permissionToProto(p)}})
}

// ClearPermission revokes a user's access to a vhost.
func (us *userStore) ClearPermission(ctx context.Context, user, vhost string) error {
	return us.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_DeletePermission{
		DeletePermission: &pb.MetaPermission{User: user, Vhost: vhost}}})
}

// SetTopicPermission confines a user to some routing keys of an exchange.
func (us *userStore) SetTopicPermission(ctx context.Context, p auth.TopicPermission) error {
	if err := checkExpressions(p.Write, p.Read); err != nil {
		return err
	}
	return us.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_PutTopicPermission{PutTopicPermission: topicToProto(p)}})
}

// ClearTopicPermission removes a user's topic permission for one exchange, or for the whole vhost if exchange is empty.
func (us *userStore) ClearTopicPermission(ctx context.Context, user, vhost, exchange string) error {
	return us.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_DeleteTopicPermission{
		DeleteTopicPermission: &pb.MetaTopicPermission{User: user, Vhost: vhost, Exchange: exchange}}})
}

// SetUserLimits replaces a user's limits. A missing or negative value means unlimited.
func (us *userStore) SetUserLimits(ctx context.Context, user string, limits map[string]int64) error {
	for name := range limits {
		if name != MaxConnections && name != MaxChannels && !slices.Contains(topology.Quotas(), name) {
			return fmt.Errorf("unknown user limit %q (use max-connections, max-channels, %s): %w", name, strings.Join(topology.Quotas(), ", "), ErrInvalid)
		}
	}
	var err error
	us.local.View(func(t *topology.Topology) { err = t.RequireQuotas(limits) })
	if err != nil {
		return err // refuse quotas until all nodes support them, because an older node would store one without enforcing it
	}
	return us.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetUserLimits{
		SetUserLimits: &pb.MetaUserLimits{User: user, Limits: limits}}})
}

// checkExpressions rejects invalid permission patterns before they are proposed. An invalid pattern that is stored anyway grants no access.
func checkExpressions(expressions ...string) error {
	for _, e := range expressions {
		if err := auth.CheckExpression(e); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}
	return nil
}

// User finds a user.
func (us *userStore) User(name string) (u auth.User, ok bool) {
	us.fsm.view(func(s *state) { u, ok = s.users[name] })
	return u, ok
}

// Users lists the users by name.
func (us *userStore) Users() (list []auth.User) {
	us.fsm.view(func(s *state) { list = s.sortedUsers() })
	return list
}

// Permission returns a user's permissions in a vhost.
func (us *userStore) Permission(user, vhost string) (p auth.Permission, ok bool) {
	us.fsm.view(func(s *state) { p, ok = s.permissions.values[accessKey{user: user, vhost: vhost}] })
	return p, ok
}

// Permissions lists the permissions by user and vhost.
func (us *userStore) Permissions() (list []auth.Permission) {
	us.fsm.view(func(s *state) { list = s.permissions.sorted() })
	return list
}

// TopicPermission finds a user's topic permission for an exchange.
func (us *userStore) TopicPermission(user, vhost, exchange string) (p auth.TopicPermission, ok bool) {
	us.fsm.view(func(s *state) { p, ok = s.topics.values[accessKey{user, vhost, exchange}] })
	return p, ok
}

// TopicPermissions returns the topic permissions, sorted by user, vhost and exchange.
func (us *userStore) TopicPermissions() (list []auth.TopicPermission) {
	us.fsm.view(func(s *state) { list = s.topics.sorted() })
	return list
}

// PermissionsOf lists the permissions of a user, a virtual host or both. An empty name selects all.
func (us *userStore) PermissionsOf(user, vhost string) (list []auth.Permission) {
	us.fsm.view(func(s *state) { list = s.permissions.selected(user, vhost) })
	return list
}

// TopicPermissionsOf is like PermissionsOf.
func (us *userStore) TopicPermissionsOf(user, vhost string) (list []auth.TopicPermission) {
	us.fsm.view(func(s *state) { list = s.topics.selected(user, vhost) })
	return list
}

// UserLimits returns a user's limits. The caller must not modify the map.
func (us *userStore) UserLimits(user string) (limits map[string]int64) {
	us.fsm.view(func(s *state) { limits = s.limits[user] })
	return limits
}

// WatchPermissions calls w whenever a user may have lost a permission, a topic permission or a tag. The argument is the user's name, or "" if all
// users may be affected. w must not block and must not call WatchPermissions.
func (us *userStore) WatchPermissions(w func(user string)) {
	us.fsm.order.Lock()
	defer us.fsm.order.Unlock()
	us.fsm.permitted = append(us.fsm.permitted, w)
}

func (s *state) sortedUsers() []auth.User {
	return sorted(s.users, func(a, b auth.User) int { return strings.Compare(a.Name, b.Name) })
}

// WatchUserLimits calls w for each user who has limits, and again whenever a user's limits change. The map is empty if all of
// the user's limits were removed. w must not modify the map, block, or call WatchUserLimits.
func (us *userStore) WatchUserLimits(w func(user string, limits map[string]int64)) {
	f := us.fsm
	f.order.Lock()
	defer f.order.Unlock()
	var all map[string]map[string]int64
	f.view(func(s *state) { all = maps.Clone(s.limits) })
	for user, limits := range all {
		w(user, limits)
	}
	f.limited = append(f.limited, w)
}

func (f *fsm) notifyUserLimits(users []string) {
	for _, user := range users {
		var limits map[string]int64
		f.view(func(s *state) { limits = s.limits[user] })
		for _, watch := range f.limited {
			watch(user, limits)
		}
	}
}

// usersWithLimits lists the users who have limits in the old state, the new state or both.
func usersWithLimits(before, after *state) []string {
	return slices.AppendSeq(slices.Collect(maps.Keys(before.limits)), maps.Keys(after.limits))
}

// firstUsers returns RabbitMQ's default user. That is the administrator "guest", with the password "guest" and full permissions in the
// vhost "/".
func firstUsers() ([]auth.User, []auth.Permission, error) {
	var salt [4]byte
	if _, err := rand.Read(salt[:]); err != nil {
		return nil, nil, fmt.Errorf("generate a password salt: %w", err)
	}
	const guest, all = "guest", ".*"
	return []auth.User{{Name: guest, PasswordHash: auth.HashPassword(guest, salt), Tags: []string{"administrator"}}},
		[]auth.Permission{{User: guest, VHost: topology.DefaultVHost, Configure: all, Write: all, Read: all}}, nil
}

func userToProto(u auth.User) *pb.MetaUser {
	return &pb.MetaUser{Name: u.Name, PasswordHash: u.PasswordHash, HashingAlgorithm: u.HashingAlgorithm, Tags: u.Tags}
}

func userFromProto(p *pb.MetaUser) auth.User {
	return auth.User{Name: p.GetName(), PasswordHash: p.GetPasswordHash(), HashingAlgorithm: p.GetHashingAlgorithm(), Tags: p.GetTags()}
}

func permissionToProto(p auth.Permission) *pb.MetaPermission {
	return &pb.MetaPermission{User: p.User, Vhost: p.VHost, Configure: p.Configure, Write: p.Write, Read: p.Read}
}

func permissionFromProto(p *pb.MetaPermission) auth.Permission {
	return auth.Permission{User: p.GetUser(), VHost: p.GetVhost(), Configure: p.GetConfigure(), Write: p.GetWrite(), Read: p.GetRead()}
}

func topicToProto(p auth.TopicPermission) *pb.MetaTopicPermission {
	return &pb.MetaTopicPermission{User: p.User, Vhost: p.VHost, Exchange: p.Exchange, Write: p.Write, Read: p.Read}
}

func topicFromProto(p *pb.MetaTopicPermission) auth.TopicPermission {
	return auth.TopicPermission{User: p.GetUser(), VHost: p.GetVhost(), Exchange: p.GetExchange(), Write: p.GetWrite(), Read: p.GetRead()}
}
