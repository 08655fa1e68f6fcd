package node

import (
	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/provision"
)

// NewVHosts holds the defaults for new virtual hosts. Each default applies to the virtual hosts that match its name pattern.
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
	Permission auth.Permission // Permission.VHost is ignored
	Password   string          // "": no password
	Tags       []string
}

// commands returns the commands that set the default limits and policies of a virtual host.
func (g NewVHosts) commands(vhost string) (list []topology.Command) {
	for _, l := range g.Limits {
		if matches(l.VHosts, vhost) {
			list = append(list, topology.SetVHostLimits{VHost: vhost, Limits: l.Limits})
			break
		}
	}
	for _, p := range g.Policies {
		if matches(p.VHosts, vhost) {
			list = append(list, topology.SetPolicy{VHost: vhost, Operator: true, Policy: p.Policy})
		}
	}
	return list
}

// users returns the default users of a virtual host.
func (g NewVHosts) users(vhost string) (list []provision.User) {
	for _, u := range g.Users {
		if matches(u.VHosts, vhost) {
			u.Permission.VHost = vhost
			list = append(list, provision.User{Permission: u.Permission, Password: u.Password, Tags: u.Tags})
		}
	}
	return list
}

func matches(p *pattern.Pattern, name string) bool { return p == nil || p.Match(name) }
