package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
)

// NewVHosts holds the defaults for new virtual hosts, selected by name patterns.
type NewVHosts struct {
	Limits   []VHostLimits // the first match applies
	Policies []VHostPolicy // all matches apply
	Users    []VHostUser   // all matches apply
}

// VHostLimits are the limits of virtual hosts; see topology.SetVHostLimits.
type VHostLimits struct {
	VHosts *pattern.Pattern // nil: all
	Limits map[string]int64
}

// VHostPolicy is an operator policy.
type VHostPolicy struct {
	VHosts *pattern.Pattern
	Policy policy.Policy
}

// VHostUser grants a user permissions in new virtual hosts. The user is created if it does not exist.
type VHostUser struct {
	VHosts     *pattern.Pattern
	Permission auth.Permission // its VHost field is ignored
	Password   string          // "": no password
	Tags       []string
}

// newVHosts implements management.Definitions, and applies the defaults to new virtual hosts.
type newVHosts struct {
	*cluster.Definitions
	node *Node
}

// Apply applies a command. When it returns, a new virtual host has its default limits, policies and users.
func (n newVHosts) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	declare, ok := c.(topology.DeclareVHost)
	if !ok {
		return n.Definitions.Apply(ctx, c)
	}
	if declare.VHost.DefaultQueueType == "" {
		declare.VHost.DefaultQueueType = n.node.cfg.First.QueueType
	}
	r, err := n.Definitions.Apply(ctx, declare)
	if err != nil || !r.Created {
		return r, err
	}
	if err := n.applyDefaults(ctx, declare.VHost.Name); err != nil {
		return r, fmt.Errorf("virtual host %s was created, but some of its default limits, policies or users could not be applied: %w", declare.VHost.Name, err)
	}
	return r, nil
}

func (n newVHosts) applyDefaults(ctx context.Context, vhost string) error {
	var errs []error
	var made management.Made
	give := n.node.cfg.NewVHosts
	for _, c := range give.commands(vhost) {
		if _, err := n.Definitions.Apply(ctx, c); err != nil {
			errs = append(errs, err)
			continue
		}
		made.Definitions = append(made.Definitions, c)
	}
	for _, u := range give.Users {
		if fits(u.VHosts, vhost) {
			u.Permission.VHost = vhost
			errs = append(errs, n.node.admit(ctx, u, &made))
		}
	}
	n.node.management.Configured(made)
	return errors.Join(errs...)
}

// admit grants a user's permissions, creates the user if necessary, and records both in made.
func (n *Node) admit(ctx context.Context, u VHostUser, made *management.Made) error {
	if _, there := n.meta.User(u.Permission.User); !there {
		user := newUser(u.Permission.User, u.Password, n.cfg.Auth.Passwords.Hashing, u.Tags)
		if err := n.meta.PutUser(ctx, user); err != nil {
			return err
		}
		made.Users = append(made.Users, user)
	}
	if err := n.meta.SetPermission(ctx, u.Permission); err != nil {
		return err
	}
	made.Permissions = append(made.Permissions, u.Permission)
	return nil
}

// commands returns the commands that set the default limits and policies of a virtual host.
func (g NewVHosts) commands(vhost string) (list []topology.Command) {
	for _, l := range g.Limits {
		if fits(l.VHosts, vhost) {
			list = append(list, topology.SetVHostLimits{VHost: vhost, Limits: l.Limits})
			break
		}
	}
	for _, p := range g.Policies {
		if fits(p.VHosts, vhost) {
			list = append(list, topology.SetPolicy{VHost: vhost, Operator: true, Policy: p.Policy})
		}
	}
	return list
}

func fits(p *pattern.Pattern, name string) bool { return p == nil || p.Match(name) }

// newUser hashes the password, if there is one.
func newUser(name, password, hashing string, tags []string) auth.User {
	u := auth.User{Name: name, Tags: tags}
	if password != "" {
		u.PasswordHash, u.HashingAlgorithm = auth.NewPasswordHash(hashing, password), hashing
	}
	return u
}
