package auth

// VHostIdentity returns an identity with full access to one virtual host and no other access. The identity belongs to no user. If
// impersonates is set, it may publish with any user-id.
func (c *Checker) VHostIdentity(name, vhost string, impersonates bool) *Identity {
	return &Identity{Name: name, vhost: c.cfg.VHost, grants: []grant{{c.Name(), vhostRights{vhost, impersonates}}}}
}

type vhostRights struct {
	vhost        string
	impersonates bool
}

func (r vhostRights) Tags() []string {
	if r.impersonates {
		return []string{impersonator}
	}
	return nil
}

func (r vhostRights) MayEnter(vhost string) (bool, error) { return vhost == r.vhost, nil }

func (r vhostRights) May(_ Access, resource Resource) (bool, error) {
	return r.MayEnter(resource.VHost)
}

func (r vhostRights) MayRoute(_ Access, exchange Resource, _ string) (bool, error) {
	return r.MayEnter(exchange.VHost)
}
