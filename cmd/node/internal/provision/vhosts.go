// Package provision creates the definitions specified in a node's configuration. It imports definitions files and
// applies defaults to new virtual hosts.
package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/broker/optional/simulator"
)

// User is a default user with its permissions in one virtual host.
type User struct {
	Permission auth.Permission
	Password   string // "": no password
	Tags       []string
}

// Account returns the user's account, with the password hashed.
func (u User) Account(hashing string) auth.User {
	account := auth.User{Name: u.Permission.User, Tags: u.Tags}
	if u.Password != "" {
		account.PasswordHash, account.HashingAlgorithm = auth.NewPasswordHash(hashing, u.Password), hashing
	}
	return account
}

// VHosts implements management.Definitions. It applies the configured defaults to new virtual hosts.
type VHosts struct {
	*cluster.Definitions
	Meta      *meta.Meta
	Limits    topology.Limits // as configured in Meta
	QueueType string
	Hashing   string
	Commands  func(vhost string) []topology.Command // returns the commands that set the default limits and policies
	Users     func(vhost string) []User
	Audit     func(management.Provisioned)
}

// Apply applies a command. If the command creates a virtual host, Apply also adds the default limits, policies and users.
func (v *VHosts) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	declare, ok := c.(topology.DeclareVHost)
	if !ok {
		return v.Definitions.Apply(ctx, c)
	}
	r, err := v.Definitions.Apply(ctx, v.withQueueType(declare))
	if err != nil || !r.Created {
		return r, err
	}
	if err := v.applyDefaults(ctx, declare.VHost.Name); err != nil {
		return r, fmt.Errorf("virtual host %s was created, but some of its default limits, policies or users could not be applied: %w", declare.VHost.Name, err)
	}
	return r, nil
}

func (v *VHosts) withQueueType(c topology.DeclareVHost) topology.DeclareVHost {
	c.VHost.DefaultQueueType = cmp.Or(c.VHost.DefaultQueueType, v.QueueType)
	return c
}

var _ simulator.Simulator = (*VHosts)(nil)

// Copy implements simulator.Simulator.
func (v *VHosts) Copy() (*topology.Topology, error) { return v.Meta.Mirror().Definitions() }

// Simulate implements simulator.Simulator.
func (v *VHosts) Simulate(t *topology.Topology, c topology.Command) (topology.Result, error) {
	declare, ok := c.(topology.DeclareVHost)
	if !ok {
		return t.Apply(v.Limits.Attach(c))
	}
	r, err := t.Apply(v.Limits.Attach(v.withQueueType(declare)))
	if err != nil || !r.Created {
		return r, err
	}
	for _, c := range v.Commands(declare.VHost.Name) {
		if _, err := t.Apply(c); err != nil {
			return r, fmt.Errorf("a default limit or policy cannot be applied to virtual host %s: %w", declare.VHost.Name, err)
		}
	}
	return r, nil
}

func (v *VHosts) applyDefaults(ctx context.Context, vhost string) error {
	var errs []error
	var made management.Provisioned
	for _, c := range v.Commands(vhost) {
		if _, err := v.Definitions.Apply(ctx, c); err != nil {
			errs = append(errs, err)
			continue
		}
		made.Definitions = append(made.Definitions, c)
	}
	for _, u := range v.Users(vhost) {
		errs = append(errs, v.grant(ctx, u, &made))
	}
	v.Audit(made)
	return errors.Join(errs...)
}

// grant gives a user its permissions, creating the user if necessary. It records both changes in the last argument.
func (v *VHosts) grant(ctx context.Context, u User, made *management.Provisioned) error {
	if _, exists := v.Meta.User(u.Permission.User); !exists {
		user := u.Account(v.Hashing)
		if err := v.Meta.PutUser(ctx, user); err != nil {
			return err
		}
		made.Users = append(made.Users, user)
	}
	if err := v.Meta.SetPermission(ctx, u.Permission); err != nil {
		return err
	}
	made.Permissions = append(made.Permissions, u.Permission)
	return nil
}
