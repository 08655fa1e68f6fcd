package auth

// OperatorIdentity returns the identity of the control socket's user, who has all permissions in one virtual host. Unlike a Trusted
// identity, it has the administrator and impersonator tags. The exists callback reports whether a virtual host exists.
func OperatorIdentity(name, vhost string, exists func(name string) bool) *Identity {
	return &Identity{Name: name, vhost: exists, grants: []grant{{"control socket", operatorRights{vhostRights{vhost: vhost}}}}}
}

type operatorRights struct{ vhostRights }

func (operatorRights) Tags() []string { return []string{"administrator", impersonator} }
